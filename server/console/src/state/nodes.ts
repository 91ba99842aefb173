// The nodes at the selected time, with their utilization, failing sources and findings.

import { useMemo } from 'preact/hooks';
import { INCIDENT_RULE, ruleTitle } from '../lib/findings';
import { groupBy } from '../lib/group';
import { hasEnded, type Condition } from '../lib/health';
import { nodeName, type NodeKey } from '../sql/nodes';
import { onlyIf, sql } from '../sql/template';
import { useTime, type TimeWindow } from './time';
import { useQuery } from './useQuery';

export const NODES_MAX = 20_000;

interface NodeRow extends NodeKey {
  status: string;
  status_since: string;
  ip: string | null;
  version: string | null;
  labels: string | null;
  cpu: number | null;
  memory: number | null;
  disk: number | null;
}

interface SourceRow extends NodeKey {
  source: string | null;
  message: string | null;
  last_success: string | null;
}

interface FindingsRow extends NodeKey {
  critical: string;
  names: string;
  started_at: string;
}

/** A node's active warnings and critical findings. */
export interface NodeFindings {
  severity: 'warning' | 'critical';
  titles: string;
  since: string;
}

export interface FleetNode extends NodeRow, Condition {
  findings?: NodeFindings;
  /** When the node's health last changed. A failing source does not advance `status_since`. */
  since: string | null;
  labelList: string[];
  /** The lower-case text that the filter searches. */
  searchText: string;
}

/** Labels with this prefix are Unum's own bookkeeping. */
const INTERNAL_PREFIX = 'unum.';

export const RETIRED_LABEL = 'unum.retired';

const parseLabels = (json: string | null) => JSON.parse(json ?? '{}') as Record<string, string>;

export function labelList(json: string | null): string[] {
  return Object.entries(parseLabels(json))
    .filter(([name]) => !name.startsWith(INTERNAL_PREFIX))
    .map(([name, value]) => `${name}=${value}`);
}

export const findingTitles = (names: string) => names.split(',').map(ruleTitle).sort().join(', ');

const summarize = ({ critical, names, started_at }: FindingsRow): NodeFindings => ({
  severity: Number(critical) > 0 ? 'critical' : 'warning',
  titles: findingTitles(names),
  since: started_at,
});

/** The active warnings and critical findings of each node. */
export const findingsByNode = (time: TimeWindow) => sql`
SELECT node_type, node_id, COUNT(IF(severity = 'critical', 1, NULL)) AS critical, MIN(started_at) AS started_at,
  COALESCE(GROUP_CONCAT(DISTINCT CASE WHEN rule = ${INCIDENT_RULE} THEN COALESCE(item, rule)
    WHEN incident_id IS NULL THEN rule END), MIN(rule)) AS names
FROM inspection.findings
WHERE node_id IS NOT NULL AND severity <> 'info' AND fired_at <= ${time.to}
  AND (resolved_at IS NULL OR resolved_at > ${time.to})
GROUP BY node_type, node_id`;

/** One table that each node cannot push. These problems have no history. */
export const TABLE_PROBLEMS = sql`
SELECT node_type, node_id, MIN(CONCAT(table_name, ': ', message)) AS table_problem
FROM cluster_agents WHERE table_name IS NOT NULL GROUP BY node_type, node_id`;

/** Removed nodes come last, so the limit cuts them first. */
export function useNodes() {
  const time = useTime();
  const query = useQuery<NodeRow>(sql`
SELECT n.node_type, n.id AS node_id, n.status, n.status_since, n.ip, n.version, n.labels, i.cpu, i.memory, i.disk
FROM ${time.nodes} n
LEFT JOIN ${time.table('node_info', 'lastKnown')} i ON i.node_type = n.node_type AND i.node_id = n.id
ORDER BY n.status = 'removed', n.status = 'up', n.node_type, n.id
LIMIT ${NODES_MAX}`);
  const sources = useQuery<SourceRow>(sql`
SELECT node_type, node_id, source, message, last_success FROM ${time.table('sources', 'lastKnown')}
WHERE state = 'failing'
LIMIT ${NODES_MAX}`);
  const findings = useQuery<FindingsRow>(sql`${findingsByNode(time)}
LIMIT ${NODES_MAX}`);
  const tables = useQuery<NodeKey & { table_problem: string }>(
    onlyIf(!time.isPast, sql`${TABLE_PROBLEMS} LIMIT ${NODES_MAX}`),
  );

  const nodes = useMemo(() => {
    const tableProblems = new Map(tables.answer?.rows.map((row) => [nodeName(row), row.table_problem]));
    const findingsOf = new Map(findings.answer?.rows.map((row) => [nodeName(row), summarize(row)]));
    const failing = groupBy(sources.answer?.rows ?? [], nodeName);
    return (query.answer?.rows ?? []).map((row): FleetNode => {
      const failures = failing.get(nodeName(row));
      const failure = failures
        ?.map(({ source, message }) => `${source ?? 'source'}: ${message ?? 'failing'}`)
        .join('; ');
      const labels = labelList(row.labels);
      const own = findingsOf.get(nodeName(row));
      const words = [nodeName(row), row.status, row.ip, row.version, own?.severity, own?.titles, ...labels];
      const findingsSince = row.status === 'up' ? own?.since : undefined;
      const since = failures && !hasEnded(row.status) ? failures[0].last_success : (findingsSince ?? row.status_since);
      const isRetired = row.status !== 'up' && RETIRED_LABEL in parseLabels(row.labels);
      const searchText = words.join(' ').toLowerCase();
      const tableProblem = tableProblems.get(nodeName(row));
      return { ...row, failure, tableProblem, findings: own, since, isRetired, labelList: labels, searchText };
    });
  }, [query.answer, sources.answer, findings.answer, tables.answer]);
  return { query, sources, findings, tables, nodes };
}

export type Fleet = ReturnType<typeof useNodes>;
