// What to do about an incident. Each action asks for confirmation.

import type { Action, Step } from '../../api/incident';
import { isDenied } from '../../api/query';
import { allowCommands } from '../../components/AllowCommands';
import { NodeLink } from '../../components/cells';
import { ChangeButton } from '../../components/Confirm';
import { EditorLink } from '../../components/EditorLink';
import { localizeTimes } from '../../lib/format';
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
SELECT node_type, node_id, status, id, user, host, info FROM ${clusterTable('processlist')}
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

function Perform({ text, action, statement }: { text: string; action: Action; statement: string }) {
  const node = 'key' in action ? action.node : '';
  const lacking = useLacking('config', node, node !== '');
  if (action.type === 'kill') return <Kill {...action} />;
  const isRollback = action.type === 'rollback_change';
  const verb = isRollback ? 'Roll back' : 'Change setting';
  const confirmation = () => ({
    title: isRollback ? `Roll back change ${action.change_id}?` : `Change ${action.key} on ${action.node}?`,
    body: text,
    statement,
    verb,
    isDestructive: true,
    done: 'The change was started. The Configuration page shows its progress.',
  });
  return (
    allowCommands(lacking) ?? (
      <span class="buttons">
        <ChangeButton privilege="CONFIG" class="danger" confirmation={confirmation}>
          {verb}
        </ChangeButton>
        {isRollback && <a href={href('configuration', { change: String(action.change_id) })}>View the change</a>}
      </span>
    )
  );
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
