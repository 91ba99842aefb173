// Queries on a pushed table, whose name and columns its publishers chose.

import { isNumeric, isText, type ResultColumn } from '../api/query';
import { identifier, joined, sql, type Sql } from './template';

/** Matches the rows that contain `filter` in a text or number, in any case. */
export function containsText(columns: ResultColumn[], filter: string, searchesNode: boolean): Sql {
  if (filter === '') return sql`TRUE`;
  const node = searchesNode ? sql`CONCAT(node_type, '/', node_id)` : sql`''`;
  const values = columns.filter((column) => isText(column) || isNumeric(column)).map(({ name }) => identifier(name));
  return sql`INSTR(LOWER(CONCAT_WS(' ', ${joined([node, ...values])})), LOWER(${filter})) > 0`;
}

export function orderBy(names: string[], direction: number): Sql {
  const keys = names.map((name) => sql`${identifier(name)} ${direction > 0 ? sql`ASC` : sql`DESC`}`);
  return keys.length > 0 ? sql`ORDER BY ${joined(keys)}` : sql``;
}
