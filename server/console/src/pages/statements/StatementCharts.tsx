// A statement's rate, latency and rows over time.

import { formatSeconds, ratio } from '../../lib/format';
import { HistoryChart, type Bucket, type LineChart } from '../../panels/HistoryChart';
import { nodeCondition } from '../../sql/nodes';
import { DATABASE_STATEMENTS } from '../../sql/pushed';
import { sql, type Sql } from '../../sql/template';
import { useSampleRange } from '../../state/sampleRange';
import { useScope } from '../../state/scope';
import { useQuery } from '../../state/useQuery';

type Row = Bucket &
  Record<'executions' | 'errors' | 'time_s' | 'worst_s' | 'examined' | 'returned' | 'affected', number | null>;

const CHARTS: LineChart<Row>[] = [
  {
    title: 'Rate',
    subtitle: 'Per second',
    lines: { Completed: (row) => row.executions, Failed: (row) => (row.executions ? row.errors : null) },
  },
  {
    title: 'Latency',
    subtitle: 'Per execution',
    format: formatSeconds,
    lines: { Average: (row) => ratio(row.time_s, row.executions), 'Worst average': (row) => row.worst_s },
  },
  {
    title: 'Rows',
    subtitle: 'Per execution',
    lines: {
      Returned: (row) => row.returned,
      Examined: (row) => row.examined,
      Changed: (row) => row.affected,
    },
  },
];

/** Leaves out the executions on engines that lack the counter. */
const perExecution = (counter: Sql) => sql`SUM(${counter}) / NULLIF(SUM(IF(${counter} IS NULL, 0, exec_count)), 0)`;

export function StatementCharts({ statement }: { statement: Sql }) {
  const { first, last, step } = useSampleRange();
  const query = useQuery<Row>(sql`
SELECT MAX(sampled_at) AS time, SUM(exec_count) AS executions, SUM(sum_errors) AS errors, SUM(sum_latency) / 1e9 AS time_s,
  MAX(peak_average) / 1e9 AS worst_s, ${perExecution(sql`sum_rows_examined`)} AS examined,
  ${perExecution(sql`sum_result_rows`)} AS returned,
  ${perExecution(sql`sum_affected_rows`)} AS affected
FROM rates(${DATABASE_STATEMENTS}, ${first}, ${last}, ${step})
WHERE ${nodeCondition(useScope().nodes)} AND ${statement} AND is_top_level IS NOT FALSE
GROUP BY sample_id`);
  return (
    <div class="charts">
      {CHARTS.map((chart) => (
        <HistoryChart key={chart.title} {...chart} query={query} empty="No completed execution was reported." />
      ))}
    </div>
  );
}
