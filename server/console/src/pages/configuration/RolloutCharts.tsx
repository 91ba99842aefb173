// The workload of a rollout's nodes up to one stage, against that of the nodes in later stages.

import { isMissingData, type Value } from '../../api/query';
import { formatNumber, formatSeconds } from '../../lib/format';
import { HistoryChart, type Bucket } from '../../panels/HistoryChart';
import { DATABASE_STATEMENTS } from '../../sql/pushed';
import { integer, sql } from '../../sql/template';
import { useSampleRange } from '../../state/sampleRange';
import { useQuery } from '../../state/useQuery';

type Row = Bucket & Record<'early_s' | 'late_s' | 'early_rate' | 'late_rate', Value>;

export function RolloutCharts({ id, stage }: { id: string; stage: number }) {
  const { first, last, step } = useSampleRange();
  const query = useQuery<Row>(sql`
SELECT MAX(time) AS time, AVG(IF(is_early, latency_s, NULL)) AS early_s, AVG(IF(is_early, NULL, latency_s)) AS late_s,
  AVG(IF(is_early, rate, NULL)) AS early_rate, AVG(IF(is_early, NULL, rate)) AS late_rate
FROM (
  SELECT t.sample_id, MAX(t.sampled_at) AS time, MAX(n.stage) <= ${stage} AS is_early,
    SUM(t.sum_latency) / 1e9 / NULLIF(SUM(t.exec_count), 0) AS latency_s, SUM(t.exec_count) / MAX(t.interval_s) AS rate
  FROM node_totals(${DATABASE_STATEMENTS}, ${first}, ${last}, ${step}) t
  JOIN inspection.rollout_nodes n ON n.node_type = t.node_type AND n.node_id = t.node_id
  WHERE n.change_id = ${integer(id)} AND IS_APPLICATION(t.is_top_level, t.is_monitoring)
  GROUP BY t.sample_id, t.node_type, t.node_id
) by_node GROUP BY sample_id`);
  // Programs have no statements.
  if (query.error ? isMissingData(query.error) : !query.answer?.rows.length) return null;

  const early = stage === 1 ? 'Stage 1' : `Stages 1 to ${stage}`;
  const shared = { query, empty: 'These nodes reported no statements in this range.' };
  return (
    <div class="columns even">
      <HistoryChart
        {...shared}
        title="Latency by stage"
        subtitle="Mean time per statement"
        lines={{ [early]: (row) => row.early_s, 'Later stages': (row) => row.late_s }}
        format={formatSeconds}
      />
      <HistoryChart
        {...shared}
        title="Throughput by stage"
        subtitle="Statements per second and node"
        lines={{ [early]: (row) => row.early_rate, 'Later stages': (row) => row.late_rate }}
        format={formatNumber}
      />
    </div>
  );
}
