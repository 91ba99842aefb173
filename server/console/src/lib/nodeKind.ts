// Decides from a node's data, not from its type, which sections its page has.

import type { NodeTable } from './tables';

/** Programs use generic names such as `status` and `transactions` for their own tables, so those prove nothing. */
const WORKLOAD_TABLES = ['processlist', 'statements_summary', 'session_samples', 'lock_waits'];
const LOG_TABLES = ['database_log', 'database_errors', 'slow_query'];

export interface Evidence {
  /** The kind of database that the node's agent polls. */
  engine?: string;
  /** Whether the node stands for a cluster of other nodes. */
  hasMembers: boolean;
  tables: Pick<NodeTable, 'table_name' | 'kind'>[];
}

export function nodeKind({ engine, hasMembers, tables }: Evidence) {
  // A table without a kind was never stored.
  const pushes = (...names: string[]) =>
    tables.some(({ table_name, kind }) => kind !== undefined && names.includes(table_name));
  const isDatabase = engine !== undefined || hasMembers || pushes(...WORKLOAD_TABLES);
  // An agent describes its host's hardware, and a program does not.
  const isProgram = !isDatabase && !pushes('hardware') && tables.some((table) => table.kind !== 'built-in');
  const tabs = [
    { name: 'pushed', label: 'Tables', isShown: isProgram },
    { name: 'health', label: 'Health', isShown: true },
    { name: 'sessions', label: 'Sessions', isShown: isDatabase },
    { name: 'tables', label: 'Tables', isShown: engine !== undefined && engine !== 'redis' },
    { name: 'logs', label: 'Logs', isShown: isDatabase || pushes(...LOG_TABLES) },
    { name: 'settings', label: 'Settings', isShown: true },
    { name: 'host', label: 'Host', isShown: isDatabase || pushes('sources') },
    { name: 'pushed', label: isDatabase ? 'Pushed tables' : 'Tables', isShown: !isProgram },
  ];
  return {
    isDatabase,
    hasStatus: isDatabase || pushes('status', 'replication'),
    /** The first is the default. */
    tabs: tabs.filter((tab) => tab.isShown),
  };
}
