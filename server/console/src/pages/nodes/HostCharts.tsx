// The utilization of one node's process and host over the range.

import type { Numeric } from '../../api/query';
import { formatBytes, formatPercent } from '../../lib/format';
import { HistoryChart, linesWithData, type Bucket, type LineChart } from '../../panels/HistoryChart';
import { nodeCondition } from '../../sql/nodes';
import { historyTable } from '../../sql/pushed';
import { sql, type Sql } from '../../sql/template';
import { useSampleRange } from '../../state/sampleRange';
import { useQuery } from '../../state/useQuery';

const EMPTY = 'This node reported no host metrics in this range.';

type Row = Bucket &
  Record<'cpu' | 'memory' | 'disk' | 'net_recv' | 'net_sent' | 'process_cpu' | 'process_memory', Numeric>;

const UTILIZATION: LineChart<Row> = {
  title: 'Utilization',
  subtitle: 'Percent of capacity',
  lines: { CPU: (row) => row.cpu, Memory: (row) => row.memory, Disk: (row) => row.disk },
  format: formatPercent,
  max: 100,
};

const CHARTS: LineChart<Row>[] = [
  { title: 'Process CPU', subtitle: 'Percent of one core', lines: { CPU: (row) => row.process_cpu }, max: 1 },
  { title: 'Process memory', subtitle: 'Bytes', lines: { Memory: (row) => row.process_memory }, format: formatBytes },
  UTILIZATION,
  {
    title: 'Network',
    subtitle: 'Bytes per second',
    lines: { Received: (row) => row.net_recv, Sent: (row) => row.net_sent },
    format: formatBytes,
  },
];

const peak = (column: Sql) => sql`MAX(IF(status = 'up', ${column}, NULL)) AS ${column}`;

export function HostCharts({ node }: { node: string }) {
  const range = useSampleRange();
  const query = useQuery<Row>(sql`
SELECT MAX(sampled_at) AS time, ${peak(sql`cpu`)}, ${peak(sql`memory`)},
  ${peak(sql`disk`)}, ${peak(sql`net_recv`)}, ${peak(sql`net_sent`)},
  ${peak(sql`process_cpu`)}, ${peak(sql`process_memory`)}
FROM ${historyTable('node_info')} WHERE ${nodeCondition(node)} AND sample_id BETWEEN ${range.first} AND ${range.last}
GROUP BY (sample_id - 1) DIV ${range.step}`);
  const withData = CHARTS.filter((chart) => linesWithData(chart, query.answer?.rows).length > 0);
  // Without any data, one chart shows the loading, empty or error state.
  const shown = withData.length > 0 ? withData : [UTILIZATION];
  return (
    <div class={shown.length > 1 ? 'columns even' : undefined}>
      {shown.map((chart) => (
        <HistoryChart key={chart.title} {...chart} query={query} empty={EMPTY} />
      ))}
    </div>
  );
}
