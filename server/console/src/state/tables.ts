// Which nodes push which tables, how current they are, and why not. No query here reads a pushed row.

import {
  customFirst,
  withProblems,
  type NodeTable,
  type Problem,
  type TableOptions,
  type TableSummary,
} from '../lib/tables';
import { nodeCondition } from '../sql/nodes';
import { historyOf } from '../sql/pushed';
import { onlyIf, sql, unionAll, type Sql } from '../sql/template';
import { useTime } from './time';
import { useQuery, type QueryState } from './useQuery';

/** The server stores at most 1,000 tables, but nodes can report problems with any number of others. */
const TABLES_MAX = 2000;
const NODE_TABLES_MAX = 1000;

/** The server visits every node of every listed table. */
const LIST_POLL_MS = 10_000;

/** A removed node's tables are found by reading each table's history. */
const SAMPLED_TABLES_MAX = 100;

/** The SDKs push their declarations as a table, which the options of the other tables show. */
const IS_LISTED = sql`table_name <> 'table_declarations'`;

export const NO_HISTORY = 'This list has no history, and shows the present.';

/** Replaces the rows of a query by those merged with `problems`. They are cut if either reached the limit. */
function merged<Row>(
  query: QueryState<Row>,
  problems: QueryState<unknown>,
  limit: number,
  rows: Row[],
): QueryState<Row> {
  const isCut = query.answer?.rows.length === limit || problems.answer?.rows.length === limit;
  return { ...query, answer: query.answer && { ...query.answer, rows, isCut } };
}

/** The tables that the user may read. */
export function useTables(kinds: 'all' | 'custom') {
  const stored = useQuery<TableSummary>(
    sql`
SELECT table_name, kind, nodes, stale_nodes, row_count, oldest_received_at, newest_received_at
FROM information_schema.pushed_tables WHERE ${IS_LISTED} AND ${kinds === 'all' ? sql`TRUE` : sql`kind = 'custom'`}
LIMIT ${TABLES_MAX}`,
    { pollMs: LIST_POLL_MS },
  );
  const problems = useQuery<TableSummary>(
    onlyIf(
      kinds === 'all' || Boolean(stored.answer?.rows.length),
      sql`
SELECT table_name, COUNT(*) AS failing_nodes, MIN(message) AS problem FROM cluster_agents
WHERE table_name IS NOT NULL GROUP BY table_name ORDER BY table_name LIMIT ${TABLES_MAX}`,
    ),
    { pollMs: LIST_POLL_MS },
  );
  const all = new Map(stored.answer?.rows.map((row) => [row.table_name, row]));
  for (const row of problems.answer?.rows ?? []) {
    const known = all.get(row.table_name);
    if (known !== undefined || kinds === 'all') all.set(row.table_name, { ...known, ...row });
  }
  return { query: merged(stored, problems, TABLES_MAX, customFirst([...all.values()])), problems };
}

export type Tables = ReturnType<typeof useTables>;

/** `past` replaces the current state, and has no problems. Stale and down nodes come first, so they are cut last. */
function useParts(condition: Sql, past?: Sql) {
  const current = sql`
SELECT table_name, kind, node_type, node_id, status, row_count, received_at
FROM information_schema.node_tables WHERE ${condition} AND ${IS_LISTED}`;
  const stored = useQuery<NodeTable>(sql`${past ?? current}
ORDER BY status = 'stopped', status = 'up', node_type, node_id LIMIT ${NODE_TABLES_MAX}`);
  const problems = useQuery<Problem>(
    onlyIf(
      past === undefined,
      sql`SELECT node_type, node_id, table_name, message FROM cluster_agents WHERE ${condition} LIMIT ${NODE_TABLES_MAX}`,
    ),
  );
  const rows = withProblems(stored.answer?.rows ?? [], problems.answer?.rows ?? []);
  return { query: merged(stored, problems, NODE_TABLES_MAX, rows), problems, rows };
}

export type NodeTables = ReturnType<typeof useParts>;

/** The tables of one node at present. If it has none anymore, those at the selected time. */
export function useTablesOfNode(node: string): NodeTables & { isSampled: boolean } {
  const { isPast, sample } = useTime();
  const current = useParts(nodeCondition(node));
  const isSampled = isPast && current.query.answer?.rows.length === 0;
  const candidates = useQuery<NodeTable>(
    onlyIf(
      isSampled,
      sql`
SELECT h.table_name, p.kind FROM information_schema.history_tables h
JOIN information_schema.pushed_tables p ON p.table_name = h.table_name
WHERE ${sample} BETWEEN first_sample_id AND last_sample_id AND h.${IS_LISTED}
ORDER BY p.kind = 'built-in', h.table_name LIMIT ${SAMPLED_TABLES_MAX}`,
    ),
  );
  const readings = (candidates.answer?.rows ?? []).map(
    ({ table_name, kind = '' }) => sql`
SELECT ${table_name} AS table_name, ${kind} AS kind, node_type, node_id, status, row_count, received_at
FROM readings(${table_name}, ${sample}, ${sample}) WHERE ${nodeCondition(node)}`,
  );
  const sampled = useQuery<NodeTable>(onlyIf(readings.length > 0, unionAll(readings)));
  if (!isSampled) return { ...current, isSampled };

  const query = readings.length > 0 ? sampled : candidates;
  return { ...current, query, rows: query.answer?.rows ?? [], isSampled };
}

/** The node types that push a table at present. Runs no query unless `isNeeded`. */
export function useTypesOfTable(table: string, isNeeded: boolean): string[] {
  const { answer } = useQuery<{ node_type: string }>(
    onlyIf(
      isNeeded,
      sql`SELECT DISTINCT node_type FROM information_schema.node_tables WHERE table_name = ${table} ORDER BY 1 LIMIT ${NODE_TABLES_MAX}`,
    ),
    { pollMs: LIST_POLL_MS },
  );
  return answer?.rows.map((row) => row.node_type) ?? [];
}

/** Returns no row if the table has no options, or if the user may not read the columns that they name. */
export const useTableOptions = (table: string) =>
  useQuery<TableOptions>(sql`
SELECT key_columns, counter_columns, keys_from, reserved_for
FROM information_schema.table_options WHERE table_name = ${table}`);

/** The nodes of one table at the selected time, or only `node`. */
export function useNodesOfTable(table: string, node?: string): NodeTables {
  const { isPast, sample } = useTime();
  const onNode = node ? nodeCondition(node) : sql`TRUE`;
  const past = sql`
SELECT ${table} AS table_name, node_type, node_id, status, row_count, received_at
FROM readings(${historyOf(table)}, ${sample}, ${sample}) WHERE ${onNode}`;
  return useParts(sql`table_name = ${table} AND ${onNode}`, isPast ? past : undefined);
}
