// The statements that cost the most database time in the range.

import type { Numeric, Value } from '../../api/query';
import { Code, Meter, NodeLink } from '../../components/cells';
import { DataTable, numberColumn, type Column } from '../../components/DataTable';
import { Panel } from '../../components/Panel';
import { formatNumber, formatSeconds, formatTime, toNumber } from '../../lib/format';
import { NO_STATEMENTS, NO_STATISTICS, statementDeltas } from '../../panels/HistoryChart';
import { sql } from '../../sql/template';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const STATEMENTS_MAX = 100;

interface Statement {
  statement: string | null;
  node: string;
  nodes: string;
  time_s: number;
  percent: number | null;
  executions: Numeric;
  average_s: number | null;
  worst_s: number | null;
  rows_examined: number | null;
  errors: Numeric;
  is_lower_bound: Value;
}

const atLeast = (row: Statement) => (toNumber(row.is_lower_bound) ? '≥ ' : '');

const COLUMNS: Column<Statement>[] = [
  {
    label: 'Statement',
    kind: 'wide',
    cell: (row) => (
      <>
        <Code text={row.statement} />
        <small>
          <NodeLink name={row.node} others={Number(row.nodes) - 1} />
        </small>
      </>
    ),
  },
  {
    ...numberColumn('Database time', (row) => row.time_s),
    cell: (row) => <Meter percent={row.percent} label={atLeast(row) + formatSeconds(row.time_s)} />,
  },
  {
    ...numberColumn('Executions', (row) => row.executions),
    cell: (row) => atLeast(row) + formatNumber(row.executions),
  },
  numberColumn('Average', (row) => row.average_s, formatSeconds),
  numberColumn('Worst average', (row) => row.worst_s, formatSeconds),
  numberColumn('Rows examined', (row) => row.rows_examined),
  numberColumn('Errors', (row) => row.errors),
];

export function TopStatements({ nodes }: { nodes: string }) {
  const time = useTime();
  const query = useQuery<Statement>(sql`
WITH per_node AS (
  SELECT CONCAT(node_type, '/', node_id) AS node, COALESCE(digest_text, digest) AS statement,
    SUM(sum_latency / 1e9) AS time_s, SUM(exec_count) AS executions, SUM(sum_errors) AS errors,
    SUM(sum_rows_examined) AS rows_examined, MAX(sum_latency / 1e9 / NULLIF(exec_count, 0)) AS worst_s,
    MAX(is_lower_bound) AS is_lower_bound
  ${statementDeltas(time, nodes)}
  GROUP BY node, statement
), ranked AS (
  SELECT *, FIRST_VALUE(node) OVER (PARTITION BY statement ORDER BY time_s DESC) AS busiest,
    SUM(time_s) OVER () AS total_s
  FROM per_node WHERE time_s > 0
)
SELECT statement, MIN(busiest) AS node, COUNT(*) AS nodes, SUM(time_s) AS time_s,
  100 * SUM(time_s) / MAX(total_s) AS percent, SUM(executions) AS executions, SUM(errors) AS errors,
  SUM(time_s) / NULLIF(SUM(executions), 0) AS average_s, MAX(worst_s) AS worst_s,
  SUM(rows_examined) * 1e0 / NULLIF(SUM(executions), 0) AS rows_examined, MAX(is_lower_bound) AS is_lower_bound
FROM ranked GROUP BY statement
ORDER BY time_s DESC LIMIT ${STATEMENTS_MAX}`);
  return (
    <Panel
      title="Top statements"
      subtitle={time.samples && `${formatTime(time.samples.firstAt)} to ${formatTime(time.samples.lastAt)}`}
      query={query}
      limit={STATEMENTS_MAX}
      empty={NO_STATEMENTS}
      missing={NO_STATISTICS}
    >
      {(rows) => (
        <>
          <DataTable label="Top statements" columns={COLUMNS} rows={rows} pageSize={7} />
          <p class="footnote">
            Averages and rows are per execution. The worst average is that of one node between two samples.
            {rows.some(atLeast) && ' ≥ marks a lower bound: counters were reset, or readings are missing.'}
          </p>
        </>
      )}
    </Panel>
  );
}
