// The sessions at the selected time.

import { allowCommands } from '../components/AllowCommands';
import { NodeLink, StatementLink } from '../components/cells';
import { DataTable, numberColumn, textColumn, type Column } from '../components/DataTable';
import { Segmented } from '../components/inputs';
import { Panel } from '../components/Panel';
import { formatSeconds, plural } from '../lib/format';
import { nodeCondition, nodeName, rowsOf } from '../sql/nodes';
import { sql, type Sql } from '../sql/template';
import { useLacking, type Lacking } from '../state/capabilities';
import { useChoice } from '../state/route';
import { useScope } from '../state/scope';
import { useTime } from '../state/time';
import { useQuery } from '../state/useQuery';
import { KillButtons, type Target } from './KillButtons';

const SESSIONS_MAX = 2000;
const FILTERS = { active: 'Active', all: 'All' };

/** Sessions that are idle in a transaction count as active, because they can hold locks. */
const IS_ACTIVE = sql`COALESCE(state, '') <> 'idle' AND
  (info <> '' AND info NOT LIKE 'START_REPLICATION %' OR transaction_s IS NOT NULL)`;

interface Session extends Target {
  db: string | null;
  time: string | null;
  digest: string | null;
}

const columns = (nodes: string, lacking: Lacking): Column<Session>[] => [
  {
    ...textColumn('ID', (row) => row.id),
    cell: (row) => (
      <>
        <b>{row.id}</b>
        <small>{nodeName(row) !== nodes && <NodeLink name={nodeName(row)} />}</small>
      </>
    ),
  },
  {
    ...textColumn('User', (row) => row.user),
    cell: (row) => (
      <>
        {row.user}
        <small>{row.host}</small>
      </>
    ),
  },
  textColumn('Schema', (row) => row.db),
  {
    label: 'Statement',
    kind: 'wide',
    cell: (row) => (
      <>
        <StatementLink text={row.info} digest={row.digest} />
        <small>{row.status === 'up' ? row.state : `Out of date: the node is ${row.status}`}</small>
      </>
    ),
  },
  numberColumn('Time', (row) => row.time, formatSeconds),
  { label: 'Actions', kind: 'actions', cell: (row) => <KillButtons target={row} lacking={lacking} /> },
];

export function Sessions({ condition = sql`TRUE` }: { condition?: Sql }) {
  const { nodes } = useScope();
  const [filter, setFilter] = useChoice('sessions', FILTERS, nodes.startsWith('unum') ? 'all' : 'active');
  const query = useQuery<Session>(sql`
SELECT node_type, node_id, status, id, user, host, db, COALESCE(NULLIF(state, ''), command) AS state, time, info, digest
FROM ${useTime().table('processlist', rowsOf(nodes))}
WHERE ${nodeCondition(nodes)} AND id IS NOT NULL AND ${condition} AND ${filter === 'all' ? sql`TRUE` : IS_ACTIVE}
ORDER BY ${filter === 'all' ? sql`info IS NULL,` : sql``} time DESC, id
LIMIT ${SESSIONS_MAX}`);
  const sessions = query.answer?.rows ?? [];
  const lacking = useLacking('kill', nodes, sessions.length > 0);
  return (
    <Panel
      title="Sessions"
      subtitle={plural(sessions.length, 'session')}
      note={allowCommands(lacking, sessions.map(nodeName))}
      tools={<Segmented label="Sessions to show" options={FILTERS} value={filter} onChange={setFilter} />}
      table="processlist"
      query={query}
      limit={SESSIONS_MAX}
      actionsNeed="CONNECTION_ADMIN"
      empty={filter === 'all' ? 'No sessions.' : 'No session is active.'}
      missing="No database has reported sessions."
    >
      {(rows) => (
        <DataTable
          label="Sessions"
          columns={columns(nodes, lacking)}
          rows={rows}
          rowKey={(row) => `${nodeName(row)} ${row.id}`}
        />
      )}
    </Panel>
  );
}
