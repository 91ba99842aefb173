// The nodes at the selected time, with their utilization and failing sources.

import { useMemo } from 'preact/hooks';
import { groupBy } from '../lib/group';
import { nodeName, type NodeKey } from '../sql/nodes';
import { sql } from '../sql/template';
import { useTime } from './time';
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

export interface FleetNode extends NodeRow {
  /** Why a source of the node cannot be read. */
  failure?: string;
  /** When the node's health last changed. A failing source does not advance `status_since`. */
  since: string | null;
  labelList: string[];
  /** The lower-case text that the filter searches. */
  searchText: string;
}

/** Labels with this prefix are Unum's own bookkeeping. */
const INTERNAL_PREFIX = 'unum.';

export function labelList(json: string | null): string[] {
  return Object.entries(JSON.parse(json ?? '{}') as Record<string, string>)
    .filter(([name]) => !name.startsWith(INTERNAL_PREFIX))
    .map(([name, value]) => `${name}=${value}`);
}

export function useNodes() {
  const time = useTime();
  const query = useQuery<NodeRow>(sql`
SELECT n.node_type, n.id AS node_id, n.status, n.status_since, n.ip, n.version, n.labels, i.cpu, i.memory, i.disk
FROM ${time.table(sql`nodes`)} n
LEFT JOIN ${time.table(sql`cluster_node_info`)} i ON i.node_type = n.node_type AND i.node_id = n.id
ORDER BY n.status = 'up', n.node_type, n.id
LIMIT ${NODES_MAX}`);
  const sources = useQuery<SourceRow>(sql`
SELECT node_type, node_id, source, message, last_success FROM ${time.table(sql`cluster_sources`)}
WHERE state = 'failing'
LIMIT ${NODES_MAX}`);

  const nodes = useMemo(() => {
    const failing = groupBy(sources.answer?.rows ?? [], nodeName);
    return (query.answer?.rows ?? []).map((row): FleetNode => {
      const failures = failing.get(nodeName(row));
      const failure = failures
        ?.map(({ source, message }) => `${source ?? 'source'}: ${message ?? 'failing'}`)
        .join('; ');
      const labels = labelList(row.labels);
      const searchText = [nodeName(row), row.status, row.ip, row.version, ...labels].join(' ').toLowerCase();
      const since = failures && row.status !== 'down' ? failures[0].last_success : row.status_since;
      return { ...row, failure, since, labelList: labels, searchText };
    });
  }, [query.answer, sources.answer]);
  return { query, sources, nodes };
}

export type Fleet = ReturnType<typeof useNodes>;

export const isHealthy = (node: FleetNode) => node.status === 'up' && !node.failure;
