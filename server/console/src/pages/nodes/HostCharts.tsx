// One node's utilization and network traffic over the range.

import { formatBytes, formatPercent } from '../../lib/format';
import { HistoryChart } from '../../panels/HistoryChart';
import { nodeCondition } from '../../sql/nodes';
import { sql, type Sql } from '../../sql/template';
import { useSampleRange } from '../../state/sampleRange';

const EMPTY = 'This node reported no host metrics in this range.';

export function HostCharts({ node }: { node: string }) {
  const range = useSampleRange();
  const peaks = ([name, column]: [string, Sql]) => sql`
SELECT MAX(sampled_at) AS time, ${name} AS series, MAX(IF(status = 'up', ${column}, NULL)) AS value
FROM history.node_info WHERE ${nodeCondition(node)} AND sample_id BETWEEN ${range.first} AND ${range.last}
GROUP BY (sample_id - 1) DIV ${range.step}`;
  const series = (columns: Record<string, Sql>) => ({
    range,
    names: Object.keys(columns),
    points: Object.entries(columns)
      .map(peaks)
      .reduce((all, next) => sql`${all}\nUNION ALL\n${next}`),
  });
  return (
    <div class="columns even">
      <HistoryChart
        title="Utilization"
        subtitle="Percent of capacity"
        {...series({ CPU: sql`cpu`, Memory: sql`memory`, Disk: sql`disk` })}
        format={formatPercent}
        max={100}
        empty={EMPTY}
      />
      <HistoryChart
        title="Network"
        subtitle="Bytes per second"
        {...series({ Received: sql`net_recv`, Sent: sql`net_sent` })}
        format={formatBytes}
        empty={EMPTY}
      />
    </div>
  );
}
