// The node types at the selected time. The server counts and ranks the nodes, so the results stay small.

import { useMemo } from 'preact/hooks';
import { groupBy } from '../lib/group';
import type { Condition } from '../lib/health';
import { nodeTypes, sum } from '../lib/nodeTypes';
import type { NodeKey } from '../sql/nodes';
import { identifier, onlyIf, sql, type Sql } from '../sql/template';
import { findingsByNode, findingTitles, NODES_MAX, RETIRED_LABEL, TABLE_PROBLEMS } from './nodes';
import { useTime } from './time';
import { isSettled, useQuery } from './useQuery';

interface ConditionRow {
  status: string;
  is_retired: string;
  failure: string | null;
  table_problem: string | null;
  severity: 'warning' | 'critical' | null;
}

const conditionOf = ({ status, is_retired, failure, table_problem, severity }: ConditionRow): Condition => ({
  status,
  isRetired: is_retired === '1',
  failure: failure ?? undefined,
  tableProblem: table_problem ?? undefined,
  findings: severity ? { severity } : undefined,
});

/** A subquery with every node's condition. It does without the parts that are absent or hidden. */
export function useConditions() {
  const time = useTime();
  const failures = sql`
SELECT node_type, node_id, MIN(CONCAT(COALESCE(source, 'source'), ': ', COALESCE(message, 'failing'))) AS failure
FROM ${time.table('sources', 'lastKnown')} WHERE state = 'failing' GROUP BY node_type, node_id`;
  const findings = findingsByNode(time);
  const sourcesProbe = useQuery(sql`${failures} LIMIT 0`, { once: true });
  const findingsProbe = useQuery(sql`${findings} LIMIT 0`, { once: true });
  const tablesProbe = useQuery(onlyIf(!time.isPast, sql`${TABLE_PROBLEMS} LIMIT 0`), { once: true });
  const join = (query: Sql, alias: Sql) =>
    sql`LEFT JOIN (${query}) ${alias} ON ${alias}.node_type = n.node_type AND ${alias}.node_id = n.id`;
  const noText = sql`CAST(NULL AS CHAR)`;
  const conditions = sql`(
SELECT n.node_type, n.id AS node_id, n.status, n.status_since, NULLIF(n.version, '') AS version,
  IF(n.status <> 'up' AND JSON_CONTAINS_PATH(n.labels, 'one', ${`$."${RETIRED_LABEL}"`}), 1, 0) AS is_retired,
  ${sourcesProbe.answer ? sql`s.failure` : noText} AS failure, ${findingsProbe.answer ? sql`f.names` : noText} AS names,
  ${tablesProbe.answer ? sql`t.table_problem` : noText} AS table_problem,
  ${findingsProbe.answer ? sql`CASE WHEN f.critical > 0 THEN 'critical' WHEN f.critical = 0 THEN 'warning' END` : noText} AS severity
FROM ${time.nodes} n
${sourcesProbe.answer ? join(failures, sql`s`) : sql``}
${findingsProbe.answer ? join(findings, sql`f`) : sql``}
${tablesProbe.answer ? join(TABLE_PROBLEMS, sql`t`) : sql``}
)`;
  const probes = [sourcesProbe, findingsProbe, ...(time.isPast ? [] : [tablesProbe])];
  const isReady = probes.every(isSettled) || conditions.obstacle !== undefined;
  return { table: onlyIf(isReady, conditions), probes };
}

export type Conditions = ReturnType<typeof useConditions>;

interface GroupRow extends ConditionRow {
  node_type: string;
  version: string | null;
  nodes: string;
  removed_in_range: string;
}

/** The server keeps only about this many removed nodes, so a count that reaches it may be too low. */
const REMOVED_KEPT = 1000;

export function useNodeTypes(conditions: Conditions) {
  const { from } = useTime();
  const query = useQuery<GroupRow>(sql`
SELECT node_type, status, is_retired, severity, MIN(failure) AS failure, MIN(table_problem) AS table_problem,
  IF(status = 'removed', NULL, version) AS version, COUNT(*) AS nodes,
  COUNT(IF(status = 'removed' AND status_since >= ${from}, 1, NULL)) AS removed_in_range
FROM ${conditions.table} c
GROUP BY node_type, status, is_retired, severity, c.failure IS NULL, c.table_problem IS NULL,
  IF(status = 'removed', NULL, c.version)
LIMIT ${NODES_MAX}`);
  const types = useMemo(
    () =>
      nodeTypes(
        (query.answer?.rows ?? []).map((row) => ({
          ...conditionOf(row),
          node_type: row.node_type,
          version: row.version,
          nodes: Number(row.nodes),
          removedInRange: Number(row.removed_in_range),
        })),
      ),
    [query.answer],
  );
  // The oldest are forgotten first, so the range is complete as long as an earlier one is left.
  const isRemovedCut = sum(types, (type) => type.removedInRange) >= REMOVED_KEPT;
  return { query, types, isRemovedCut };
}

export interface NotableNode extends NodeKey, Condition {
  percent: number | null;
  /** The titles of its findings. */
  titles?: string;
}

/** A larger type has only a few notable nodes, because a map of its worst part would look like the whole. */
const WHOLE_TYPE_MAX = 200;
export const NOTABLE_IN_LARGE_TYPE = 4;
const NOTABLE_MAX = 1000;

/** The least healthy nodes of each type, and then those with the highest value of a column of `node_info`. */
export function useNotableNodes(conditions: Conditions, column: string) {
  const time = useTime();
  const percent = sql`i.${identifier(column)}`;
  const query = useQuery<NodeKey & ConditionRow & { names: string | null; percent: number | null }>(sql`
SELECT * FROM (
SELECT c.node_type, c.node_id, c.status, is_retired, failure, table_problem, severity, names, ${percent} AS percent,
  ROW_NUMBER() OVER (PARTITION BY c.node_type ORDER BY
    CASE WHEN c.status = 'down' OR severity = 'critical' OR (failure IS NOT NULL AND c.status <> 'up') THEN 0
      WHEN c.status <> 'up' OR COALESCE(severity, failure, table_problem) IS NOT NULL THEN 1 ELSE 2 END,
    ${percent} DESC, c.node_id) AS place,
  COUNT(*) OVER (PARTITION BY c.node_type) AS size
FROM ${conditions.table} c
LEFT JOIN ${time.table('node_info', 'lastKnown')} i ON i.node_type = c.node_type AND i.node_id = c.node_id
WHERE c.status NOT IN ('removed', 'stopped') AND is_retired = 0
) ranked WHERE size <= ${WHOLE_TYPE_MAX} OR place <= ${NOTABLE_IN_LARGE_TYPE}
ORDER BY place, node_type LIMIT ${NOTABLE_MAX}`);
  const byType = useMemo(() => {
    const nodes = (query.answer?.rows ?? []).map((row): NotableNode => ({
      ...conditionOf(row),
      node_type: row.node_type,
      node_id: row.node_id,
      percent: row.percent,
      titles: row.names === null ? undefined : findingTitles(row.names),
    }));
    return groupBy(nodes, (node) => node.node_type);
  }, [query.answer]);
  return { query, byType };
}
