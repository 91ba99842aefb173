// Enables, disables or drops a rule.

import { ChangeButton } from '../../components/Confirm';
import { Notice } from '../../components/messages';
import { rulePrivileges } from '../../lib/rules';
import { identifier, sql } from '../../sql/template';
import { href } from '../../state/route';
import { useQuery } from '../../state/useQuery';
import type { Rule } from './RuleForm';

/** A rollout pauses while a rule of its GUARD cannot run. */
function GuardedRollouts({ rule }: { rule: string }) {
  const { answer, error } = useQuery<{ change_id: string; guards: string }>(
    sql`SELECT change_id, guards FROM inspection.rollouts
WHERE guards IS NOT NULL AND state IN ('applying', 'baking', 'experiment', 'paused', 'untested') ORDER BY change_id`,
    { once: true },
  );
  if (error) return <p>Any rollout that this rule guards pauses.</p>;
  const guarded = answer?.rows.filter(({ guards }) => guards.split(', ').includes(rule)) ?? [];
  return (
    <>
      {guarded.map(({ change_id }) => (
        <Notice key={change_id} tone="warning">
          This rule guards rollout {change_id}, which pauses without it.
        </Notice>
      ))}
    </>
  );
}

export function RuleButtons({ rule: { name, enabled, on_type }, canDrop }: { rule: Rule; canDrop: boolean }) {
  const silencing = (effect: string) => (
    <div class="stack">
      <p>{effect}</p>
      <GuardedRollouts rule={name} />
    </div>
  );
  const verb = enabled ? 'Disable' : 'Enable';
  const toggle = () => ({
    title: `${verb} ${name}?`,
    body: enabled
      ? silencing('Its open findings are resolved, and it raises no alerts.')
      : 'It runs from the next sample on.',
    statement: sql`ALTER RULE ${identifier(name)} ${enabled ? sql`DISABLE` : sql`ENABLE`}`.text,
    verb,
    isDestructive: enabled,
    done: `The rule ${name} was ${verb.toLowerCase()}d.`,
  });
  const drop = () => ({
    title: `Drop ${name}?`,
    body: silencing('Its definition is deleted, and its open findings are resolved. To keep it, disable it instead.'),
    statement: sql`DROP RULE ${identifier(name)}`.text,
    verb: 'Drop rule',
    isDestructive: true,
    done: `The rule ${name} was dropped.`,
    onDone: () => (location.hash = href('rules')),
  });
  return (
    <span class="buttons">
      <ChangeButton privilege={rulePrivileges(on_type)} confirmation={toggle}>
        {verb}
      </ChangeButton>
      {canDrop && (
        <ChangeButton privilege={rulePrivileges(on_type)} confirmation={drop}>
          Drop
        </ChangeButton>
      )}
    </span>
  );
}
