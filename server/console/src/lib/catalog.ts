// Decides from the server's list of tables whether a query would fail with "unknown table".

import type { TableUse } from '../sql/template';

/** A table's current rows, or the samples that have it. */
export interface CatalogRow {
  table_name: string;
  place: 'present' | 'history';
  first_sample_id: string | null;
  last_sample_id: string | null;
}

/** The server lists `cluster_node_info` under its other name. */
const canonical = (table: string) => table.toLowerCase().replace(/^node_infos$/, 'node_info');

/** Returns a test for whether the rows list a table. They list only tables that the user may read. */
export function listing(rows: CatalogRow[]): (use: TableUse) => boolean {
  const byName = (place: string) =>
    new Map(rows.filter((row) => row.place === place).map((row) => [canonical(row.table_name), row]));
  const present = byName('present');
  const history = byName('history');
  const latest = Math.max(0, ...[...history.values()].map((row) => Number(row.last_sample_id)));
  return ({ table, at }) => {
    const name = canonical(table);
    if (at === 'present') return present.has(name);
    const row = history.get(name);
    if (!row || at === 'history') return row !== undefined;
    // A sample can be newer than the list.
    return Number(row.first_sample_id) <= at && Math.min(at, latest) <= Number(row.last_sample_id);
  };
}

/** The tables of the console's pages that `SELECT ON *` covers. */
const OPEN_TABLES = [
  'checks',
  'index_usage',
  'maintenance_progress',
  'node_info',
  'replication',
  'replication_topology',
  'routes',
  'session_samples',
  'source_costs',
  'source_problems',
  'sources',
  'status',
  'table_activity',
  'table_declarations',
  'table_sizes',
];

/** Those that also require `PROCESS`. */
const STATEMENT_TABLES = [
  'database_errors',
  'database_events',
  'database_log',
  'lock_waits',
  'processlist',
  'session_activity',
  'slow_query',
  'statement_plans',
  'statements_summary',
];

/** Privileges that suffice to read a table. Only a user who has them can tell an absent table from a hidden one. */
export function privilegesToRead(table: string): ('ALL' | 'SELECT ON *' | 'PROCESS')[] {
  if (OPEN_TABLES.includes(table)) return ['SELECT ON *'];
  return STATEMENT_TABLES.includes(table) ? ['SELECT ON *', 'PROCESS'] : ['ALL'];
}
