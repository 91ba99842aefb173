// Ranks the statements of a range, for both the table and the chart.

import type { Numeric, Value } from '../api/query';
import { nodeCondition } from '../sql/nodes';
import { sql } from '../sql/template';
import { useSampleRange, type SampleRange } from './sampleRange';
import { useQuery, type QueryState } from './useQuery';

export const STATEMENTS_MAX = 100;

export const NO_STATEMENTS = 'No database reported statements in this range.';
export const NO_STATISTICS =
  'No database has published statement statistics in this range, or its agent needs an upgrade.';

/** Statements are grouped by text, because PostgreSQL's digests differ between servers. */
export const STATEMENT = sql`COALESCE(digest_text, digest, '(unknown)')`;

export const IS_FROM_CLIENT = sql`is_top_level IS NOT FALSE AND is_monitoring IS NOT TRUE`;

/** How far the busiest interval of a group of totals exceeds their average. */
export const SPIKE = sql`MAX(peak_rate - sum_latency / NULLIF(interval_s, 0))`;

export interface Statement {
  statement: string;
  node: string;
  nodes: string;
  time_s: number;
  percent: number | null;
  executions: Numeric;
  average_s: number | null;
  worst_s: number | null;
  spike: number | null;
  rows_examined: number | null;
  errors: Numeric;
  is_lower_bound: Value;
  started_at: string;
  ended_at: string;
}

export interface StatementRanking {
  nodes: string;
  range: SampleRange;
  /** By database time. A row beyond `STATEMENTS_MAX` ensures that the highest spike is included. */
  query: QueryState<Statement>;
}

export function useStatementRanking(nodes: string): StatementRanking {
  const range = useSampleRange();
  // Grouping by a hash keeps only the leaders' text in the server's memory.
  // The busiest node is the greatest of the names that are prefixed with their time, which needs no sort.
  const query = useQuery<Statement>(sql`
WITH sums AS (
  SELECT *, ${STATEMENT} AS statement, MD5(${STATEMENT}) AS id
  FROM totals('statements_summary', ${range.first}, ${range.last})
  WHERE ${nodeCondition(nodes)} AND ${IS_FROM_CLIENT}
), ranked AS (
  SELECT *, SUM(time_s) OVER () AS total_s, ROW_NUMBER() OVER (ORDER BY spike DESC) AS spike_rank
  FROM (SELECT id, SUM(sum_latency / 1e9) AS time_s, ${SPIKE} AS spike FROM sums WHERE sum_latency > 0 GROUP BY id) s
), per_node AS (
  SELECT l.id, CONCAT(node_type, '/', node_id) AS node, MIN(statement) AS statement, MAX(spike) AS spike,
    SUM(sum_latency / 1e9) AS node_s, MAX(total_s) AS total_s, SUM(exec_count) AS executions, SUM(sum_errors) AS errors,
    SUM(sum_rows_examined) AS rows_examined, MAX(peak_average / 1e9) AS worst_s, MAX(is_lower_bound) AS is_lower_bound,
    MIN(bucket) AS started_at, MAX(sampled_at) AS ended_at
  FROM (SELECT * FROM ranked ORDER BY spike_rank > 1, time_s DESC LIMIT ${STATEMENTS_MAX + 1}) l
  JOIN sums s ON s.id = l.id
  GROUP BY l.id, node_type, node_id
)
SELECT MIN(statement) AS statement, SUBSTRING(MAX(CONCAT(LPAD(CAST(node_s * 1e6 AS UNSIGNED), 20, '0'), node)), 21) AS node,
  COUNT(*) AS nodes, SUM(node_s) AS time_s, 100 * SUM(node_s) / MAX(total_s) AS percent, SUM(executions) AS executions,
  SUM(errors) AS errors, SUM(node_s) / NULLIF(SUM(executions), 0) AS average_s, MAX(worst_s) AS worst_s,
  SUM(rows_examined) * 1e0 / NULLIF(SUM(executions), 0) AS rows_examined, MAX(is_lower_bound) AS is_lower_bound,
  MAX(spike) AS spike, MIN(started_at) AS started_at, MAX(ended_at) AS ended_at
FROM per_node WHERE node_s > 0 GROUP BY id ORDER BY time_s DESC`);
  return { nodes, range, query };
}
