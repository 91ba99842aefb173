// The sessions that wait for locks, below the sessions that hold them.

import { useMemo } from 'preact/hooks';
import { allowCommands } from '../components/AllowCommands';
import { Badge } from '../components/Badge';
import { Code, NodeLink } from '../components/cells';
import { DataTable, type Column } from '../components/DataTable';
import { Segmented } from '../components/inputs';
import { Panel } from '../components/Panel';
import { abridged, blockingTree, type Doubt, type TreeRow, type Wait } from '../lib/blocking';
import { formatSeconds, plural } from '../lib/format';
import { KillButtons } from './KillButtons';
import { nodeCondition, nodeName, rowsOf } from '../sql/nodes';
import { sql } from '../sql/template';
import { useLacking, type Lacking } from '../state/capabilities';
import { useChoice } from '../state/route';
import { useTime } from '../state/time';
import { useQuery } from '../state/useQuery';

const WAITS_MAX = 1000;
const BLOCKERS_SHOWN = 3;
const INDENT_LEVELS_MAX = 6;
const ROWS_PER_TREE = 7;
const VIEWS = { summary: 'Summary', all: 'All' };

const DOUBTS: Record<Doubt, string> = {
  truncated: 'Some waits are missing, so this session may be waiting too. No kill is offered.',
  'unknown blocker': 'The database did not identify the blocker. No kill is offered.',
};

type Side = 'waiting' | 'blocking';
type LockWait = Wait &
  Record<`${Side}_${'user' | 'host' | 'state' | 'query'}`, string | null> & {
    status: string;
    seconds: number | null;
    object: string | null;
    blocking_info: string | null;
    blocking_instance?: string | null;
  };
type Row = TreeRow<LockWait> & { omitted: number };

function session({ wait, isWaiting }: Row) {
  // The process list is that of the waiter's server, where the same ID can be another session.
  if (!isWaiting && wait.blocking_instance) {
    const instance = wait.blocking_instance;
    return { user: null, host: null, state: `On ${instance}`, info: wait.blocking_query, instance };
  }
  const side: Side = isWaiting ? 'waiting' : 'blocking';
  return {
    user: wait[`${side}_user`],
    host: wait[`${side}_host`],
    state: wait[`${side}_state`],
    info: isWaiting ? wait.waiting_query : (wait.blocking_query ?? wait.blocking_info),
  };
}

const columns = (lacking: Lacking): Column<Row>[] => [
  {
    label: 'Session',
    cell: (row) => (
      <span class="nowrap" style={{ paddingLeft: `${Math.min(row.depth, INDENT_LEVELS_MAX) * 16}px` }}>
        {row.depth > 0 && <span class="branch" />}
        <b>{row.id ?? 'unknown'}</b>{' '}
        {row.blocks > 0 && <Badge tone={row.depth ? 'warning' : 'critical'}>{`blocks ${row.blocks}`}</Badge>}{' '}
        {row.depth === 0 && row.doubt === 'truncated' && <Badge>truncated</Badge>}
        {row.omitted > 0 && <small>and {plural(row.omitted, 'more waiter')}</small>}
      </span>
    ),
  },
  {
    label: 'Node',
    cell: ({ wait }) => (
      <>
        <NodeLink name={nodeName(wait)} /> {wait.status !== 'up' && <Badge>{wait.status}</Badge>}
      </>
    ),
  },
  {
    label: 'User',
    cell: (row) => (
      <>
        {session(row).user}
        <small>{session(row).host}</small>
      </>
    ),
  },
  {
    label: 'Statement',
    kind: 'wide',
    cell: (row) => (
      <>
        <Code text={session(row).info} />
        <small>
          {row.isWaiting
            ? `Waits for ${row.blockedBy.length > BLOCKERS_SHOWN ? plural(row.blockedBy.length, 'session') : row.blockedBy.map((id) => id ?? 'an unknown session').join(', ')}`
            : session(row).state}
          {row.isWaiting && row.wait.object && ` on ${row.wait.object}`}
        </small>
        {row.depth === 0 && row.doubt && <small>{DOUBTS[row.doubt]}</small>}
      </>
    ),
  },
  { label: 'Waiting', kind: 'number', cell: (row) => row.isWaiting && formatSeconds(row.wait.seconds) },
  {
    label: 'Actions',
    kind: 'actions',
    cell: (row) =>
      row.id !== null &&
      !row.doubt && <KillButtons target={{ ...row.wait, ...session(row), id: row.id }} lacking={lacking} />,
  },
];

export function BlockingTree({ nodes }: { nodes: string }) {
  const time = useTime();
  const sessions = time.table('processlist', rowsOf(nodes));
  const query = useQuery<LockWait>(sql`
SELECT l.*, w.user AS waiting_user, w.host AS waiting_host, w.state AS waiting_state,
  b.user AS blocking_user, b.host AS blocking_host, COALESCE(NULLIF(b.state, ''), b.command) AS blocking_state,
  b.info AS blocking_info
FROM (SELECT * FROM ${time.table('lock_waits', rowsOf(nodes))} WHERE ${nodeCondition(nodes)}) l
LEFT JOIN ${sessions} w ON w.node_type = l.node_type AND w.node_id = l.node_id AND w.id = l.waiting_id
LEFT JOIN ${sessions} b ON b.node_type = l.node_type AND b.node_id = l.node_id AND b.id = l.blocking_id
ORDER BY l.seconds DESC, l.waiting_id LIMIT ${WAITS_MAX}`);
  const { answer } = query;
  const isCut = answer?.isCut === true || answer?.rows.length === WAITS_MAX;
  const tree = useMemo(() => blockingTree(answer?.rows ?? [], isCut), [answer, isCut]);
  const [view, setView] = useChoice('waits', VIEWS, 'summary');
  const summary = abridged(tree, ROWS_PER_TREE);
  const lacking = useLacking('kill', nodes, tree.length > 0);
  const waiting = tree.filter((row) => row.isWaiting).length;
  const isPartial = isCut || tree.some((row) => row.unlisted > 0 || row.doubt === 'truncated');
  return (
    <Panel
      title="Blocking tree"
      subtitle={waiting > 0 && `${isPartial ? 'At least ' : ''}${plural(waiting, 'session')} waiting`}
      tools={
        summary.length < tree.length && (
          <Segmented label="Waiters to show" options={VIEWS} value={view} onChange={setView} />
        )
      }
      note={allowCommands(
        lacking,
        tree.flatMap((row) => (row.doubt ? [] : nodeName(row.wait))),
      )}
      table="lock_waits"
      query={query}
      limit={WAITS_MAX}
      actionsNeed="CONNECTION_ADMIN"
      empty="No session is waiting for a lock."
      missing="No database has reported lock waits."
    >
      {() => (
        <DataTable
          label="Blocking tree"
          columns={columns(lacking)}
          rows={view === 'all' ? abridged(tree, Infinity) : summary}
          rowKey={(row) => `${nodeName(row.wait)} ${row.id ?? row.depth}`}
          pageSize={15}
        />
      )}
    </Panel>
  );
}
