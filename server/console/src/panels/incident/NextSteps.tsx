// What to do about an incident. Each action asks for confirmation.

import type { Action, Step } from '../../api/incident';
import { isDenied } from '../../api/query';
import { allowCommands } from '../../components/AllowCommands';
import { NodeLink, SettingValue } from '../../components/cells';
import { ChangeButton } from '../../components/Confirm';
import { EditorLink } from '../../components/EditorLink';
import { localizeTimes } from '../../lib/format';
import { CHANGES, isUndone, type Outcome } from '../../sql/changes';
import { nodeCondition } from '../../sql/nodes';
import { clusterTable } from '../../sql/pushed';
import { integer, sql } from '../../sql/template';
import { useLacking } from '../../state/capabilities';
import { href } from '../../state/route';
import { useQuery } from '../../state/useQuery';
import { KillButtons, type Target } from '../KillButtons';

/** The diagnosis is as old as its last sample, so the confirmation shows what the session is doing now. */
function Kill({ node, session_id, query_only }: Extract<Action, { type: 'kill' }>) {
  const { answer, error } = useQuery<Target>(sql`
SELECT node_type, node_id, status, id, user, host, info, COALESCE(NULLIF(state, ''), command) AS state
FROM ${clusterTable('processlist', 'lastKnown')}
WHERE ${nodeCondition(node)} AND id = ${integer(String(session_id))}`);
  const lacking = useLacking('kill', node);
  if (error)
    return (
      <small>
        {isDenied(error) ? 'Not permitted' : 'The session is unknown'}: {error.message}
      </small>
    );
  const target = answer?.rows[0];
  if (!target) return answer ? <small>Session {session_id} has ended.</small> : null;
  return (
    allowCommands(lacking) ?? <KillButtons target={target} lacking={lacking} only={query_only ? 'query' : 'session'} />
  );
}

interface Offer {
  text: string;
  statement: string;
}

const STARTED = 'The change was started. The Configuration page shows its progress.';

/** The setting may have changed since the diagnosis, so the confirmation shows its value and insists on it. */
function SetConfig({ text, statement, node, setting }: Offer & { node: string; setting: string }) {
  const { answer, error } = useQuery<{ value: string | null }>(
    sql`SELECT value FROM ${clusterTable('config', 'lastKnown')} WHERE ${nodeCondition(node)} AND \`key\` = ${setting}`,
  );
  const lacking = useLacking('config', node);
  const confirmation = () => ({
    title: `Change ${setting} on ${node}?`,
    body: (
      <>
        {text} The current value is <SettingValue value={answer?.rows[0]?.value ?? null} />.
      </>
    ),
    statement: `${statement} IF REVISION = ${answer?.revision ?? 0}`,
    verb: 'Change setting',
    isDestructive: true,
    done: STARTED,
  });
  const restriction = answer ? undefined : (error?.message ?? 'Reading the current value.');
  return (
    allowCommands(lacking) ?? (
      <span class="buttons">
        <ChangeButton privilege="CONFIG" class="danger" restriction={restriction} confirmation={confirmation}>
          Change setting
        </ChangeButton>
      </span>
    )
  );
}

/** The guard or another user may have rolled the change back since the diagnosis. */
function RollBack({ text, statement, id }: Offer & { id: string }) {
  const { answer, error } = useQuery<Outcome & { rollback_of: string | null }>(
    sql`SELECT outcome, rollback_id, rollback_of FROM ${CHANGES} c WHERE id = ${integer(id)}`,
  );
  const change = answer?.rows[0];
  const link = <a href={href('configuration', { change: id })}>View the change</a>;
  if (change && isUndone(change.outcome)) {
    return (
      <p>
        <b>
          Change {id} is already {change.outcome}.
        </b>{' '}
        {link}
      </p>
    );
  }
  if (change?.rollback_of) {
    return (
      <p>
        <b>Change {id} is itself a rollback.</b> Undoing it would restore change {change.rollback_of}. {link}
      </p>
    );
  }

  const restriction = answer ? undefined : (error?.message ?? 'Reading the state of the change.');
  const confirmation = () => ({
    title: `Roll back change ${id}?`,
    body: text,
    statement,
    verb: 'Roll back',
    isDestructive: true,
    done: STARTED,
  });
  return (
    <span class="buttons">
      <ChangeButton privilege="CONFIG" class="danger" restriction={restriction} confirmation={confirmation}>
        Roll back
      </ChangeButton>
      {link}
    </span>
  );
}

function Perform({ action, ...offer }: Offer & { action: Action }) {
  if (action.type === 'kill') return <Kill {...action} />;
  if (action.type === 'rollback_change') return <RollBack {...offer} id={String(action.change_id)} />;
  return <SetConfig {...offer} node={action.node} setting={action.key} />;
}

/** Unless the incident is current, a session's ID may have been reused, so no kill is offered. */
export function NextSteps({ steps, isCurrent }: { steps: Step[]; isCurrent: boolean }) {
  return (
    <ul class="steps">
      {steps.map(({ text, sql: statement, run_on, action }, index) => (
        <li key={index}>
          <p>{localizeTimes(text)}</p>
          {statement && action && (isCurrent || action.type !== 'kill') && <Perform {...{ text, action, statement }} />}
          {statement && !action && (
            <>
              <pre class="block">{statement}</pre>
              <small>
                {run_on ? (
                  <>
                    Run it in the database of <NodeLink name={run_on} />
                  </>
                ) : (
                  <EditorLink statement={statement} />
                )}
              </small>
            </>
          )}
        </li>
      ))}
    </ul>
  );
}
