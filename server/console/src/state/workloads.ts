// The load, throughput and replication lag of every database at the selected time.

import { useMemo } from 'preact/hooks';
import { nodeName, type NodeKey } from '../sql/nodes';
import { sql, type Sql } from '../sql/template';
import { NODES_MAX } from './nodes';
import { useTime } from './time';
import { useQuery } from './useQuery';

/** These queries read far more rows than the list of nodes does. */
const POLL_MS = 15_000;

/** Reads one row per node. A stale table or a failed refresh gives no row, because its figures would look current. */
function useByNode<Row>(columns: Sql, table: string, condition: Sql) {
  const query = useQuery<NodeKey & Row>(
    sql`
SELECT node_type, node_id, ${columns} FROM ${useTime().table(table, 'running')}
WHERE status = 'up' AND ${condition} GROUP BY node_type, node_id LIMIT ${NODES_MAX}`,
    { pollMs: POLL_MS },
  );
  const rows = query.error ? undefined : query.answer?.rows;
  return { query, byNode: useMemo(() => new Map(rows?.map((row) => [nodeName(row), row])), [rows]) };
}

export interface Workload {
  /** The average number of active sessions. */
  sessions: number | null;
  requestsPerSecond: number | null;
  lagS: number | null;
  isReplicationStopped: boolean;
}

export function useWorkloads() {
  const load = useByNode<{ sessions: number | null }>(
    sql`SUM(db_time_per_second) AS sessions`,
    'session_samples',
    sql`TRUE`,
  );
  const requests = useByNode<{ per_second: number | null }>(
    sql`SUM(per_second) AS per_second`,
    'status',
    sql`IS_MEASURE(metric, 'requests')`,
  );
  const lags = useByNode<{ lag_s: number | null; stopped: string }>(
    sql`MAX(lag_s) AS lag_s, COUNT(IF(NOT is_running, 1, NULL)) AS stopped`,
    'replication',
    sql`role = 'replica'`,
  );
  const workloadOf = useMemo(
    () =>
      (node: string): Workload => ({
        sessions: load.byNode.get(node)?.sessions ?? null,
        requestsPerSecond: requests.byNode.get(node)?.per_second ?? null,
        lagS: lags.byNode.get(node)?.lag_s ?? null,
        isReplicationStopped: Number(lags.byNode.get(node)?.stopped) > 0,
      }),
    [load.byNode, requests.byNode, lags.byNode],
  );
  return { queries: [load.query, requests.query, lags.query], workloadOf };
}
