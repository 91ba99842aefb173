// Buttons that cancel a session's statement or close the session.

import { Code } from '../components/cells';
import { ChangeButton } from '../components/Confirm';
import { allowCommand } from '../lib/capabilities';
import { nodeName, REPLICA_TYPE, type NodeKey } from '../sql/nodes';
import { integer, sql } from '../sql/template';
import type { Lacking } from '../state/capabilities';

export interface Target extends NodeKey {
  id: string;
  /** Whether the row is current: up, stale or down. */
  status: string;
  user: string | null;
  host: string | null;
  info: string | null;
  /** The session's state, or else its command. */
  state: string | null;
  /** The address of the session's TiDB server, if it is not the node that reported it. */
  instance?: string | null;
}

/** PostgreSQL's states of a session without a statement start with `idle`, and MySQL's command is `Sleep`. */
const isIdle = ({ state }: Target) => /^(idle|sleep$)/i.test(state ?? '');

function restrictionOf(target: Target, lacking: Lacking): string | undefined {
  if (target.status !== 'up') return `The node's sessions are ${target.status}.`;
  if (lacking.isLoading) return 'Checking whether the agent allows it.';
  const source = lacking.nodes.get(nodeName(target));
  return source && `The agent does not allow it. Run on its host: ${allowCommand(source, ['kill'])}`;
}

interface Props {
  target: Target;
  /** The nodes that do not allow `kill`. */
  lacking: Lacking;
  /** Shows only this button, as the recommended action. */
  only?: 'query' | 'session';
}

export function KillButtons({ target, lacking, only }: Props) {
  const node = target.instance ?? nodeName(target);
  // Without ON NODE, KILL affects Unum's own queries.
  const onNode = target.node_type === REPLICA_TYPE ? sql`` : sql`ON NODE ${node}`;
  const restriction = restrictionOf(target, lacking);
  const body = (effect: string) => (
    <>
      <p>
        Session {target.id} on <b>{node}</b> belongs to <b>{target.user ?? 'an unknown user'}</b>
        {target.host && ` at ${target.host}`}. {effect}
      </p>
      <Code text={target.info} />
    </>
  );
  const killQuery = () => ({
    title: 'Kill this query?',
    body: body('The statement that it is running is cancelled. Its transaction may keep its locks.'),
    statement: sql`KILL QUERY ${integer(target.id)} ${onNode}`.text,
    verb: 'Kill query',
    isDestructive: true,
    done: `Any statement that session ${target.id} on ${node} was still running was cancelled.`,
  });
  const killSession = () => ({
    title: 'Kill this session?',
    body: body('It is closed, and its open transaction is rolled back.'),
    statement: sql`KILL ${integer(target.id)} ${onNode}`.text,
    verb: 'Kill session',
    isDestructive: true,
    done: `Session ${target.id} on ${node} was killed.`,
  });
  const shared = { privilege: 'CONNECTION_ADMIN', restriction, class: only && 'danger' } as const;
  return (
    <span class="buttons">
      {only === 'query' && isIdle(target) && <small>Session {target.id} runs no statement anymore.</small>}
      {only !== 'session' && !isIdle(target) && (
        <ChangeButton {...shared} confirmation={killQuery}>
          Kill query
        </ChangeButton>
      )}
      {only !== 'query' && (
        <ChangeButton {...shared} confirmation={killSession}>
          Kill session
        </ChangeButton>
      )}
    </span>
  );
}
