// Starts a change. It can be applied only after a dry run of the same inputs.

import { useState } from 'preact/hooks';
import { query, type Answer } from '../../api/query';
import { allowCommands } from '../../components/AllowCommands';
import { Card } from '../../components/Card';
import { ChangeButton } from '../../components/Confirm';
import { NodeSelect } from '../../components/inputs';
import { Notice, Warnings } from '../../components/messages';
import { plural } from '../../lib/format';
import { nodeCondition } from '../../sql/nodes';
import { clusterTable } from '../../sql/pushed';
import { identifier, joined, sql } from '../../sql/template';
import { useLacking } from '../../state/capabilities';
import { useRestriction } from '../../state/privileges';
import { useRoles } from '../../state/roles';
import { setParams } from '../../state/route';
import { useAction } from '../../state/useAction';
import { useQuery } from '../../state/useQuery';
import { GuardRules } from './GuardRules';
import { Preview, type PlannedSetting } from './Preview';

const SUGGESTIONS_MAX = 5000;

const ROLLOUTS = {
  guarded: {
    label: 'Guarded: 1, 25%, 100%',
    clause: sql`ROLLOUT 1, 25%, 100% BAKE 10m`,
    effect: 'Each stage is observed for 10 minutes, and a harmful change is rolled back.',
  },
  experiment: {
    label: 'Experiment: 25%, then wait',
    clause: sql`ROLLOUT 25%, 100% BAKE 10m`,
    effect: 'A quarter of them change now, and get a verdict after 10 minutes. The rest change when you resume.',
  },
  one: {
    label: 'Canary: one node first',
    clause: sql`CANARY 1`,
    effect: 'One node changes now, and the rest when you resume.',
  },
  tenth: {
    label: 'Canary: 10% first',
    clause: sql`CANARY 10%`,
    effect: '10% of them change now, and the rest when you resume.',
  },
  all: { label: 'All nodes at once', clause: sql``, effect: 'The change takes effect at once.' },
};

const NO_NODES_EFFECT = 'The service has no nodes. Those that start later get the value.';

const UNTESTED_EFFECT =
  'The guard cannot test this rollout, so it stops as untested after its first stage. Add a guard rule, or give roles to the counters of the program.';

interface Plan extends Answer<PlannedSetting> {
  /** The statement that was previewed. */
  statement: string;
}

/** Selects the nodes of a type that have the label `name=value`. */
function hasLabel(type: string, label: string) {
  const [name = '', ...value] = label.split('=');
  const path = `$.${JSON.stringify(name.trim())}`;
  return sql`node_type = ${type} AND node_id IN (
  SELECT id FROM nodes WHERE node_type = ${type} AND JSON_UNQUOTE(JSON_EXTRACT(labels, ${path})) = ${value.join('=').trim()})`;
}

function Suggestions({ id, nodes }: { id: string; nodes: string }) {
  const { answer } = useQuery<{ key: string }>(
    sql`
SELECT \`key\` FROM ${clusterTable('config', 'lastKnown')} WHERE ${nodeCondition(nodes)}
UNION SELECT \`key\` FROM information_schema.service_config WHERE node_type = ${nodes}
ORDER BY 1 LIMIT ${SUGGESTIONS_MAX}`,
    { once: true },
  );
  return (
    <datalist id={id}>
      {answer?.rows.map(({ key }) => (
        <option key={key} value={key} />
      ))}
    </datalist>
  );
}

export function ChangeForm({ initialNodes, initialSetting }: { initialNodes: string; initialSetting: string }) {
  const [form, setForm] = useState({
    nodes: initialNodes,
    setting: initialSetting,
    value: '',
    label: '',
    rollout: 'one' as keyof typeof ROLLOUTS,
    guards: [] as string[],
  });
  const services = useQuery<{ node_type: string; nodes: string }>(
    sql`SELECT node_type, MAX(nodes) AS nodes FROM information_schema.service_config GROUP BY node_type`,
  ).answer?.rows;
  const restriction = useRestriction('CONFIG');
  const dryRun = useAction<Plan>();
  const edit = (fields: Partial<typeof form>) => {
    dryRun.reset();
    setForm({ ...form, ...fields });
  };

  // An input replaces line breaks with spaces, and the dry run would not show that in a secret.
  const refuseLines = (event: ClipboardEvent) => {
    if (!/[\r\n]/.test(event.clipboardData?.getData('text').trimEnd() ?? '')) return;
    event.preventDefault();
    dryRun.start(() => Promise.reject(new Error('The pasted value has several lines. Set it on the SQL page.')));
  };

  const { nodes, setting, value } = form;
  const commands = allowCommands(useLacking('config', nodes, nodes !== ''));
  const isOneNode = nodes.includes('/');
  const hasNoNodes = services?.find((service) => service.node_type === nodes)?.nodes === '0';
  const isGroup = !isOneNode && !hasNoNodes;
  const rollout = isGroup ? form.rollout : 'all';
  const isGuarded = rollout === 'guarded' || rollout === 'experiment';
  const guard = isGuarded && form.guards.length > 0 ? sql`GUARD ${joined(form.guards.map(identifier))}` : sql``;
  const isService = services?.some((service) => service.node_type === nodes) ?? false;
  const isUntestable = useRoles(nodes, isService && isGuarded && form.guards.length === 0).tables?.length === 0;
  const ending = rollout === 'experiment' ? sql`${guard} EXPERIMENT` : guard;
  const change =
    form.label.trim() && isGroup
      ? sql`UPDATE cluster_config SET value = ${value} WHERE \`key\` = ${setting.trim()} AND ${hasLabel(nodes, form.label)}`
      : sql`SET CONFIG ${isOneNode ? nodes : identifier(nodes)} ${setting.trim()} = ${value}`;
  const statement = sql`${change} ${ROLLOUTS[rollout].clause} ${ending}`;
  const isComplete = nodes !== '' && setting.trim() !== '';
  const submit = (event: Event) => {
    event.preventDefault();
    dryRun.start(async (signal) => ({
      ...(await query<PlannedSetting>(sql`${statement} DRY RUN`.text, { signal })),
      statement: statement.text,
    }));
  };
  const target = (plan: Plan) => (plan.rows.length > 0 ? plural(plan.rows.length, 'node') : `the service ${nodes}`);
  const effect = (plan: Plan) => {
    if (plan.rows.length === 0) return NO_NODES_EFFECT;
    return isUntestable ? UNTESTED_EFFECT : ROLLOUTS[rollout].effect;
  };
  const confirmation = (plan: Plan) => ({
    title: `Change ${setting} on ${target(plan)}?`,
    body: `${effect(plan)} It is rejected if the setting has changed since the dry run.`,
    statement: sql`${statement} IF REVISION = ${plan.revision}`.text,
    verb: 'Apply change',
    done: plan.rows.length > 0 ? 'The change was started.' : 'The value was set.',
    onDone(answer: Answer) {
      edit({ value: '' });
      setParams({ change: String(answer.rows[0]?.change_id ?? '') });
    },
  });

  // The statement changes without an edit when a service gains its first node or loses its last.
  const plan = dryRun.result?.statement === statement.text ? dryRun.result : undefined;
  return (
    <Card
      title="Change a setting"
      subtitle="A dry run shows the effect before anything changes"
      statements={isComplete ? [statement.text] : []}
    >
      {restriction && <Notice tone="neutral">{restriction}</Notice>}
      {commands && <Notice tone="neutral">{commands}</Notice>}
      <form onSubmit={submit}>
        <fieldset class="form-row" disabled={restriction !== undefined}>
          <NodeSelect
            label="Nodes"
            none="Choose nodes"
            types={services?.map((service) => service.node_type)}
            value={nodes}
            onChange={(selected) => edit({ nodes: selected })}
          />
          <label class="field">
            <span>With label</span>
            <input
              placeholder="name=value"
              pattern=".+=.*"
              autocomplete="off"
              spellcheck={false}
              disabled={!isGroup}
              value={isGroup ? form.label : ''}
              onInput={(event) => edit({ label: event.currentTarget.value })}
            />
          </label>
          <label class="field grow">
            <span>Setting</span>
            <input
              list="settings"
              autocomplete="off"
              spellcheck={false}
              value={setting}
              onInput={(event) => edit({ setting: event.currentTarget.value })}
            />
          </label>
          <label class="field grow">
            <span>New value</span>
            <input
              autocomplete="off"
              spellcheck={false}
              value={value}
              onInput={(event) => edit({ value: event.currentTarget.value })}
              onPaste={refuseLines}
            />
          </label>
          <label class="field">
            <span>Rollout</span>
            <select
              disabled={!isGroup}
              value={rollout}
              onChange={(event) => edit({ rollout: event.currentTarget.value as keyof typeof ROLLOUTS })}
            >
              {Object.entries(ROLLOUTS).map(([id, { label }]) => (
                <option key={id} value={id}>
                  {label}
                </option>
              ))}
            </select>
          </label>
          <button type="submit" class={plan ? undefined : 'primary'} disabled={!isComplete || dryRun.isRunning}>
            Dry run
          </button>
        </fieldset>
        {isGuarded && (
          <fieldset class="form-row" disabled={restriction !== undefined}>
            <GuardRules chosen={form.guards} onChange={(guards) => edit({ guards })} />
          </fieldset>
        )}
      </form>
      {nodes && !restriction && <Suggestions id="settings" nodes={nodes} />}
      {dryRun.error && <Notice tone="critical">{dryRun.error.message}</Notice>}
      {plan && (
        <>
          {plan.rows.length > 0 && <Preview rows={plan.rows} />}
          <Warnings warnings={plan.warnings} />
          <div class="card-actions">
            <span role="status">Nothing has changed yet. {effect(plan)}</span>
            <ChangeButton privilege="CONFIG" class="primary" confirmation={() => confirmation(plan)}>
              {`Apply to ${target(plan)}`}
            </ChangeButton>
          </div>
        </>
      )}
    </Card>
  );
}
