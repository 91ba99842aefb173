// Names pushed tables in queries. A table exists only once a node has pushed it, so each name records its use.

import { identifier, sql, type Sql } from './template';

/** Whether a table omits the rows of nodes that are stopped or down, or has their last ones. */
export type Rows = 'running' | 'lastKnown';

/** Leaves a valid name unquoted, to keep the SQL readable. The prefix keeps it from being a keyword. */
function prefixed(table: string): Sql {
  const name = `cluster_${table}`;
  return /^[a-z0-9_]+$/.test(name) ? { text: name, identity: name } : identifier(name);
}

const qualified = (table: string, rows: Rows) =>
  rows === 'lastKnown' ? sql`last_known.${identifier(table)}` : prefixed(table);

/** `cluster_T` or `last_known.T` at present. */
export const clusterTable = (table: string, rows: Rows): Sql => ({
  ...qualified(table, rows),
  uses: [{ table, at: 'present' }],
});

/** `cluster_T` or `last_known.T` at one sample. */
export const tableAtSample = (table: string, rows: Rows, sample: Sql): Sql => ({
  ...sql`${qualified(table, rows)} AS OF SAMPLE ${sample}`,
  uses: [{ table, at: Number(sample.text) }],
});

/** `history.T`. */
export const historyTable = (table: string): Sql => ({
  ...sql`history.${identifier(table)}`,
  uses: [{ table, at: 'history' }],
});

/** The first argument of a history function, such as `rates`. */
export const historyOf = (table: string): Sql => ({ ...sql`${table}`, uses: [{ table, at: 'history' }] });

/** `historyOf` for the statements of databases. Unum's replicas push the same table, but with fewer columns. */
export const DATABASE_STATEMENTS: Sql = {
  ...sql`'statements_summary'`,
  uses: [{ table: 'statements_summary', at: 'history', needsDatabase: true }],
};
