// Names pushed tables in queries. A table exists only once a node has pushed it, so each name records its use.

import { identifier, sql, type Sql } from './template';

/** Leaves a valid name unquoted, to keep the SQL readable. The prefix keeps it from being a keyword. */
function prefixed(table: string): Sql {
  const name = `cluster_${table}`;
  return /^[a-z0-9_]+$/.test(name) ? { text: name, identity: name } : identifier(name);
}

/** `cluster_T`: the current rows of all nodes. */
export const clusterTable = (table: string): Sql => ({ ...prefixed(table), uses: [{ table, at: 'present' }] });

/** `cluster_T` at one sample. */
export const tableAtSample = (table: string, sample: Sql): Sql => ({
  ...sql`${prefixed(table)} AS OF SAMPLE ${sample}`,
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
