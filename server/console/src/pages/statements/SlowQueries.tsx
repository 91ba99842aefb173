// The slowest logged queries in the range.

import { Code, NodeLink, When } from '../../components/cells';
import { DataTable, numberColumn, textColumn, type Column } from '../../components/DataTable';
import { Panel } from '../../components/Panel';
import { formatSeconds } from '../../lib/format';
import { nodeCondition, nodeName, type NodeKey } from '../../sql/nodes';
import { sql, type Sql } from '../../sql/template';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const QUERIES_MAX = 200;

interface SlowQuery extends NodeKey {
  time: string;
  user: string | null;
  query_time: number | null;
  rows_examined: string | null;
  query: string | null;
}

const COLUMNS: Column<SlowQuery>[] = [
  { label: 'Time', cell: (row) => <When time={row.time} />, sortBy: (row) => row.time },
  { label: 'Node', cell: (row) => <NodeLink name={nodeName(row)} />, sortBy: nodeName },
  { label: 'Query', kind: 'wide', cell: (row) => <Code text={row.query} /> },
  textColumn('User', (row) => row.user),
  numberColumn('Duration', (row) => row.query_time, formatSeconds),
  numberColumn('Rows examined', (row) => row.rows_examined),
];

const EMPTY = 'No slow query was logged in this range.';

export function SlowQueries({ nodes }: { nodes: string }) {
  const time = useTime();
  const select = (table: Sql) => sql`
SELECT node_type, node_id, time, conn_id, user, query_time, rows_examined, query
FROM ${table}
WHERE ${nodeCondition(nodes)} AND time BETWEEN ${time.from} AND ${time.to}`;
  // Nodes keep only their latest slow queries, so the earlier ones come from the samples.
  const sampled = select(sql`changes('slow_query', ${time.firstSample}, ${time.lastSample})`);
  const latest = select(time.table(sql`cluster_slow_query`));
  const current = sampled.obstacle?.kind === 'unavailable' ? latest : sql`${sampled}\nUNION\n${latest}`;
  const query = useQuery<SlowQuery>(sql`${time.isPast ? sql`${sampled} AND change_type = 'added'` : current}
ORDER BY query_time DESC, time DESC LIMIT ${QUERIES_MAX}`);
  return (
    <Panel
      title="Slow queries"
      subtitle="Slowest first"
      query={query}
      limit={QUERIES_MAX}
      empty={EMPTY}
      missing={EMPTY}
    >
      {(rows) => <DataTable label="Slow queries" columns={COLUMNS} rows={rows} />}
    </Panel>
  );
}
