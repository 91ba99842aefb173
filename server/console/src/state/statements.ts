// Ranks the statements of a range.

import { fingerprint, SPELLING, type Completed, type Sampled } from '../lib/statements';
import { nodeCondition } from '../sql/nodes';
import { DATABASE_STATEMENTS, historyOf } from '../sql/pushed';
import { sql } from '../sql/template';
import { useSampleRange } from './sampleRange';
import { useQuery } from './useQuery';

export const STATEMENTS_MAX = 100;

/** Statements are grouped by text, because PostgreSQL's digests differ between servers. */
export const STATEMENT = sql`COALESCE(digest_text, digest, '(unknown)')`;

export const FINGERPRINT = sql`LOWER(REGEXP_REPLACE(${STATEMENT}, ${SPELLING}, ''))`;

/** The greatest of the names that are prefixed with their time, which needs no sort. */
const BUSIEST_NODE = sql`SUBSTRING(MAX(CONCAT(LPAD(CAST(node_s * 1e6 AS UNSIGNED), 20, '0'), node)), 21)`;

/** A search matches a digest or all of its words, and also finds the agent's own statements. */
export function useStatementRanking(nodes: string, search: string) {
  const range = useSampleRange();
  const words = search.split(/\s+/).map(fingerprint).filter(Boolean);
  const hasWords = words.reduce((all, word) => sql`${all} AND INSTR(${FINGERPRINT}, ${word}) > 0`, sql`TRUE`);
  const matches = words.length > 0 ? sql`(digest = ${search.trim()} OR ${hasWords})` : undefined;
  const selected = matches
    ? sql`is_top_level IS NOT FALSE AND ${matches}`
    : sql`IS_APPLICATION(is_top_level, is_monitoring, digest_text)`;
  // Grouping by a hash keeps only the leaders' text in the server's memory.
  const completed = useQuery<Completed>(sql`
WITH sums AS (
  SELECT *, ${STATEMENT} AS statement, MD5(${STATEMENT}) AS id
  FROM totals(${DATABASE_STATEMENTS}, ${range.first}, ${range.last})
  WHERE ${nodeCondition(nodes)} AND ${selected}
), per_node AS (
  SELECT l.id, CONCAT(node_type, '/', node_id) AS node, MIN(statement) AS statement, MIN(digest) AS digest,
    SUM(sum_latency / 1e9) AS node_s, SUM(exec_count) AS executions, SUM(sum_errors) AS errors,
    SUM(sum_rows_examined) AS rows_examined, MAX(peak_average / 1e9) AS worst_s, MAX(is_lower_bound) AS is_lower_bound
  FROM (SELECT id FROM sums WHERE sum_latency > 0 GROUP BY id ORDER BY SUM(sum_latency / 1e9) DESC LIMIT ${STATEMENTS_MAX}) l
  JOIN sums s ON s.id = l.id
  GROUP BY l.id, node_type, node_id
)
SELECT MIN(statement) AS statement, MIN(digest) AS digest, ${BUSIEST_NODE} AS node, COUNT(*) AS nodes,
  SUM(node_s) AS time_s, SUM(executions) AS executions, SUM(errors) AS errors, MAX(worst_s) AS worst_s,
  SUM(rows_examined) AS rows_examined, MAX(is_lower_bound) AS is_lower_bound
FROM per_node WHERE node_s > 0 GROUP BY id ORDER BY time_s DESC`);
  const sampled = useQuery<Sampled>(sql`
WITH sums AS (
  SELECT *, ${STATEMENT} AS statement, MD5(${STATEMENT}) AS id
  FROM totals(${historyOf('session_activity')}, ${range.first}, ${range.last})
  WHERE ${nodeCondition(nodes)} AND db_time_s > 0 AND ${matches ?? sql`TRUE`}
), per_node AS (
  SELECT l.id, wait_class, CONCAT(node_type, '/', node_id) AS node, MIN(statement) AS statement, MIN(digest) AS digest,
    SUM(db_time_s) AS node_s, SUM(db_time_s / NULLIF(interval_s, 0)) AS sessions
  FROM (SELECT id FROM sums GROUP BY id ORDER BY SUM(db_time_s) DESC LIMIT ${STATEMENTS_MAX}) l
  JOIN sums s ON s.id = l.id
  GROUP BY l.id, wait_class, node_type, node_id
)
SELECT MIN(statement) AS statement, MIN(digest) AS digest, wait_class, ${BUSIEST_NODE} AS node, COUNT(*) AS nodes,
  SUM(node_s) AS time_s, SUM(sessions) AS sessions
FROM per_node GROUP BY id, wait_class ORDER BY time_s DESC`);
  return { range, completed, sampled };
}
