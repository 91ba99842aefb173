// One node's utilization and network traffic over the range.

import { formatBytes, formatPercent } from '../../lib/format';
import { HistoryChart } from '../../panels/HistoryChart';
import { nodeCondition } from '../../sql/nodes';
import { sql, type Sql } from '../../sql/template';
import { useTime } from '../../state/time';

const EMPTY = 'This node reported no host metrics in this range.';

export function HostCharts({ node }: { node: string }) {
  const time = useTime();
  const series = (name: string, column: Sql) => sql`
  SELECT sample_id, sampled_at, ${name} AS series, ${column} AS value FROM history.node_info
  WHERE ${nodeCondition(node)} AND status = 'up' AND sample_id BETWEEN ${time.firstSample} AND ${time.lastSample}`;
  return (
    <div class="columns even">
      <HistoryChart
        title="Utilization"
        subtitle="Percent of capacity"
        perSample={sql`${series('CPU', sql`cpu`)}\nUNION ALL\n${series('Memory', sql`memory`)}\nUNION ALL\n${series('Disk', sql`disk`)}`}
        format={formatPercent}
        max={100}
        empty={EMPTY}
      />
      <HistoryChart
        title="Network"
        subtitle="Bytes per second"
        perSample={sql`${series('Received', sql`net_recv`)}\nUNION ALL\n${series('Sent', sql`net_sent`)}`}
        format={formatBytes}
        empty={EMPTY}
      />
    </div>
  );
}
