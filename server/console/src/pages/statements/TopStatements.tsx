// The statements that cost the most database time in the range.

import { Code, Meter, NodeLink } from '../../components/cells';
import { DataTable, numberColumn, type Column } from '../../components/DataTable';
import { Panel } from '../../components/Panel';
import { formatNumber, formatSeconds, formatTime, toNumber } from '../../lib/format';
import { describeDelay } from '../../state/sampleRange';
import {
  NO_STATEMENTS,
  NO_STATISTICS,
  STATEMENTS_MAX,
  type Statement,
  type StatementRanking,
} from '../../state/statements';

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

export function TopStatements({ ranking: { range, query } }: { ranking: StatementRanking }) {
  const row = query.answer?.rows[0];
  return (
    <Panel
      title="Top statements"
      subtitle={
        row &&
        `From ${formatTime(row.started_at)}${describeDelay(range, row.ended_at) || ` to ${formatTime(row.ended_at)}`}`
      }
      query={query}
      limit={STATEMENTS_MAX}
      empty={NO_STATEMENTS}
      missing={NO_STATISTICS}
    >
      {(rows) => (
        <>
          <DataTable label="Top statements" columns={COLUMNS} rows={rows.slice(0, STATEMENTS_MAX)} pageSize={7} />
          <p class="footnote">
            Averages and rows are per execution. The worst average is that of one node between two samples.
            {rows.some(atLeast) && ' ≥ marks a lower bound: counters were reset, or readings are missing.'}
          </p>
        </>
      )}
    </Panel>
  );
}
