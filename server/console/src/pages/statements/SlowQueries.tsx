// The slowest logged queries in the range.

import { Code, NodeLink, When } from '../../components/cells';
import { DataTable, numberColumn, textColumn, type Column } from '../../components/DataTable';
import { Panel } from '../../components/Panel';
import { formatSeconds } from '../../lib/format';
import { nodeCondition, nodeName, type NodeKey } from '../../sql/nodes';
import { sql, suspended, transient, type Sql } from '../../sql/template';
import { useSampleRange } from '../../state/sampleRange';
import { useTime } from '../../state/time';
import { useQuery, type QueryState } from '../../state/useQuery';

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

const ORDER = sql`ORDER BY query_time DESC, time DESC LIMIT ${QUERIES_MAX}`;

/** Adds earlier rows to a result. */
function withRows(query: QueryState<SlowQuery>, earlier: SlowQuery[]): QueryState<SlowQuery> {
  if (!query.answer) return query;
  const distinct = new Map([...query.answer.rows, ...earlier].map((row) => [JSON.stringify(row), row]));
  const rows = [...distinct.values()].sort((a, b) => (b.query_time ?? 0) - (a.query_time ?? 0));
  return { ...query, answer: { ...query.answer, rows: rows.slice(0, QUERIES_MAX) } };
}

export function SlowQueries({ nodes }: { nodes: string }) {
  const time = useTime();
  const range = useSampleRange();
  const select = (table: Sql) => sql`
SELECT node_type, node_id, time, conn_id, user, query_time, rows_examined, query
FROM ${table}
WHERE ${nodeCondition(nodes)} AND time BETWEEN ${time.from} AND ${time.to}`;
  // Nodes keep only their latest slow queries, so the earlier ones come from the samples.
  const added = (first: Sql, last: Sql) =>
    sql`${select(sql`changes('slow_query', ${first}, ${last})`)} AND change_type = 'added'`;
  const sampled = useQuery<SlowQuery>(sql`${added(range.first, range.last)}\n${ORDER}`);
  // Only the samples after the range and the current rows are polled.
  const tail = range.last.text === time.lastSample.text ? sql`` : sql`UNION ${added(range.last, time.lastSample)}`;
  const current = sql`${select(time.table(sql`cluster_slow_query`))}\n${transient(tail)}\n${ORDER}`;
  const latest = useQuery<SlowQuery>(time.isPast ? suspended(current) : current);
  const isLoading = !sampled.answer && !sampled.error && sampled.sql.obstacle?.kind !== 'unavailable';
  const query = time.isPast || isLoading ? sampled : withRows(latest, sampled.answer?.rows ?? []);
  return (
    <Panel
      title="Slow queries"
      subtitle="Slowest first"
      query={query}
      extras={query === sampled ? [] : [sampled]}
      limit={QUERIES_MAX}
      empty={EMPTY}
      missing={EMPTY}
    >
      {(rows) => <DataTable label="Slow queries" columns={COLUMNS} rows={rows} />}
    </Panel>
  );
}
