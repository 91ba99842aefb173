-- Tables of the report, recomputed by DuckDB from an export of a range without counter resets.
-- An increase is the last sample's value minus the first's; the report sums the intervals instead.
CREATE MACRO versions(t) AS TABLE
  SELECT *, node_type || '/' || node_id AS node FROM read_parquet('rows/' || t || '/*/*/*.parquet', union_by_name = true);
CREATE MACRO sampled(t) AS TABLE
  SELECT v.*, s.sample_id FROM versions(t) v JOIN 'samples/*/*/*.parquet' s
    ON s.sample_id BETWEEN first_sample_id AND last_sample_id AND s.sample_id BETWEEN $first AND $last;
CREATE MACRO ends(t) AS TABLE
  SELECT *, IF(sample_id = $last, 1, -1) AS sign FROM sampled(t) WHERE sample_id IN ($first, $last) AND node_type <> 'unum';
CREATE MACRO seconds(t) AS TABLE
  SELECT node_type || '/' || node_id AS node, (epoch_us(MAX(collected_at)) - epoch_us(MIN(collected_at))) / 1e6 AS covered_s
  FROM read_parquet('readings/' || t || '/*/*/*.parquet') WHERE sample_id IN ($first, $last) GROUP BY 1;

-- table: load_by_node
SELECT node, covered_s,
  SUM(sign * number * CASE metric WHEN 'statements.time_s' THEN 1 WHEN 'active_time' THEN 0.001 END) AS db_time_s,
  SUM(sign * number) FILTER (metric IN ('Questions', 'xact_commit', 'xact_rollback')) / covered_s AS requests_per_second
FROM ends('status') JOIN seconds('status') USING (node) GROUP BY node, covered_s

-- table: waits
SELECT wait_class, COALESCE(wait_event, '') AS event, SUM(sign * db_time_s) AS db_time_s, SUM(sign * samples) AS samples
FROM ends('session_samples') GROUP BY ALL HAVING SUM(sign * samples) > 0

-- table: top_statements
SELECT digest, SUM(sign * exec_count) AS executions, SUM(sign * sum_latency) / 1e9 AS db_time_s,
  SUM(sign * sum_result_rows) AS result_rows
FROM ends('statements_summary') WHERE is_top_level IS NOT FALSE AND is_monitoring IS NOT TRUE
GROUP BY digest HAVING executions > 0

-- table: statement_totals
SELECT node, SUM(sign * exec_count) AS executions, SUM(sign * sum_latency) / 1e9 AS db_time_s
FROM ends('statements_summary') WHERE is_top_level IS NOT FALSE GROUP BY node

-- table: lock_holders
SELECT node, blocking_id, COUNT(DISTINCT waiting_id) AS waiters, MAX(seconds) AS longest_s
FROM sampled('lock_waits') w ANTI JOIN (SELECT node, sample_id, waiting_id AS blocking_id FROM sampled('lock_waits'))
  USING (node, sample_id, blocking_id)
GROUP BY ALL

-- table: host_usage
SELECT node_type || '/' || node_id AS node, AVG(cpu) AS cpu, MAX(cpu) AS peak_cpu, MAX(memory) AS peak_memory,
  MAX(disk) AS peak_disk
FROM sampled('node_info') WHERE memory IS NOT NULL GROUP BY 1

-- table: settings
SELECT node, key AS setting, before.value AS old_value, after.value AS new_value
FROM versions('config') before JOIN versions('config') after USING (node, key)
WHERE after.first_sample_id = before.last_sample_id + 1 AND after.first_sample_id BETWEEN $first + 1 AND $last
  AND before.value <> after.value

-- table: schema_changes
SELECT node, digest_text AS statement, SUM(sign * exec_count) AS executions
FROM ends('statements_summary') WHERE regexp_matches(digest_text, '^(ALTER|CREATE|DROP) ') AND is_monitoring IS NOT TRUE
GROUP BY ALL HAVING executions > 0

-- table: node_types
SELECT node_type, COUNT(DISTINCT node_id) AS node_count,
  100 * COUNT(*) FILTER (status = 'up') / node_count / ($last - $first + 1) AS mean_percent
FROM sampled('nodes') GROUP BY node_type
