// The charts of a database's status variables. A chart or line appears if the engine has its variables.

import { formatBytes, formatRatio } from '../../lib/format';
import type { LineChart } from '../../panels/HistoryChart';

export const MEASURE_PREFIX = 'measure:';

/** Stands for the sum of the variables that the server's `IS_MEASURE` selects. */
const measure = (name: string) => MEASURE_PREFIX + name;

/** A variable or measure, or a share of misses that is computed from two. */
export type Line = string | { misses: string; hits: string } | { misses: string; requests: string };

export interface StatusChart extends Omit<LineChart<unknown>, 'lines' | 'limit'> {
  isGauge?: boolean;
  /** The measures or settings that hold the chart's limit, and the part of it that is reserved. */
  limitKeys?: [limit: string, reserved?: string];
  /** The first alternative that has data is drawn. */
  lines: Record<string, Line[]>;
}

export const STATUS_CHARTS: StatusChart[] = [
  {
    title: 'Throughput',
    subtitle: 'Per second',
    lines: { Requests: [measure('requests')], 'Explicit commits': ['Com_commit'] },
  },
  {
    title: 'Connections',
    subtitle: '',
    isGauge: true,
    limitKeys: [measure('connection_limit'), measure('reserved_connections')],
    lines: {
      Connected: [measure('connections')],
      Running: ['Threads_running'],
      Blocked: ['blocked_clients'],
    },
  },
  {
    title: 'Aborts',
    subtitle: 'Per second',
    lines: {
      Rollbacks: [measure('failures.rollbacks'), 'Com_rollback'],
      'Deadlocks and conflicts': [measure('failures.aborts')],
      Timeouts: [measure('failures.timeouts')],
      Denied: [measure('failures.denials')],
      'Failed logins': [measure('failures.logins')],
      Refused: [measure('failures.refused_connections')],
      Terminated: [measure('failures.terminated_sessions')],
      'Lost clients': [measure('failures.lost_clients')],
    },
  },
  {
    title: 'Cache misses',
    subtitle: 'Share of reads',
    format: formatRatio,
    max: 0.01,
    lines: {
      Misses: [
        { misses: 'blks_read', hits: 'blks_hit' },
        { misses: 'keyspace_misses', hits: 'keyspace_hits' },
        { misses: 'Innodb_buffer_pool_reads', requests: 'Innodb_buffer_pool_read_requests' },
      ],
    },
  },
  {
    title: 'Row changes',
    subtitle: 'Per second',
    lines: {
      Inserted: ['tup_inserted', 'Innodb_rows_inserted', 'Handler_write'],
      Updated: ['tup_updated', 'Innodb_rows_updated', 'Handler_update'],
      Deleted: ['tup_deleted', 'Innodb_rows_deleted', 'Handler_delete'],
    },
  },
  {
    title: 'Writes',
    subtitle: 'Bytes per second',
    format: formatBytes,
    lines: { WAL: ['wal.wal_bytes'], 'Redo log': ['Innodb_os_log_written'], 'Temporary files': ['temp_bytes'] },
  },
  {
    title: 'Cleanup backlog',
    subtitle: 'Transactions',
    isGauge: true,
    lines: { 'Oldest snapshot': ['oldest_xmin_age'], 'History list': ['Innodb_history_list_length'] },
  },
  {
    title: 'Memory',
    subtitle: '',
    isGauge: true,
    format: formatBytes,
    limitKeys: ['maxmemory'],
    lines: { Used: ['used_memory'], Resident: ['used_memory_rss'] },
  },
  {
    title: 'Removed keys',
    subtitle: 'Per second',
    lines: { Evicted: [measure('failures.evictions')], Expired: ['expired_keys'] },
  },
];
