// Queries on a pushed table, whose name and columns its publishers chose.

import { isNumeric, isText, type ResultColumn } from '../api/query';
import { nodeCondition } from './nodes';
import { identifier, joined, list, sql, transient, type Sql } from './template';

/** A series is named by this many characters of its value. */
const SERIES_NAME_CHARS_MAX = 200;

export const clusterTable = (table: string) => identifier(`cluster_${table}`);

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

/** A column's name in `history.T`, where the added columns keep theirs. */
export function historyName(column: string, columns: ResultColumn[]): string {
  if (!['sample_id', 'sampled_at'].includes(column)) return column;
  const names = new Set(columns.map(({ name }) => name));
  let renamed = `${column}_`;
  while (names.has(renamed)) renamed += '_';
  return renamed;
}

const FUNCTIONS = { sum: sql`SUM`, average: sql`AVG`, maximum: sql`MAX` };

/** A numeric column of one node's table over a range of samples. */
export interface Measure {
  table: string;
  node: string;
  column: string;
  /** The text column that names the series. Without it, there is one for all rows. */
  by?: string;
  /** Combines the rows of one series in one sample. */
  aggregate: keyof typeof FUNCTIONS;
  range: { first: Sql; last: Sql; step: Sql };
}

/** Renames the user's columns first, so that none can be mistaken for an alias. */
function points({ table, node, column, by, range }: Measure): Sql {
  const series =
    by === undefined
      ? sql`'All rows'`
      : sql`COALESCE(NULLIF(LEFT(t.${identifier(by)}, ${SERIES_NAME_CHARS_MAX}), ''), '(none)')`;
  return sql`(
  SELECT t.sample_id, ${series} AS series, CAST(t.${identifier(column)} AS DOUBLE) AS value
  FROM history.${identifier(table)} t
  WHERE ${nodeCondition(node)} AND sample_id BETWEEN ${range.first} AND ${range.last}
) p`;
}

export const largestSeries = (measure: Measure, limit: number) => sql`
SELECT series FROM ${points(measure)}
WHERE value IS NOT NULL GROUP BY series ORDER BY ${FUNCTIONS[measure.aggregate]}(value) DESC, series LIMIT ${limit}`;

/** The peak of each series in each bucket. The status comes from `readings`, because a table may have its own. */
export function seriesPeaks(measure: Measure, names: string[]): Sql {
  const { table, node, aggregate, range } = measure;
  return sql`
SELECT (r.sample_id - 1) DIV ${range.step} AS bucket, MAX(r.sampled_at) AS time, v.series,
  MAX(IF(r.status = 'up', v.combined, NULL)) AS value
FROM (
  SELECT sample_id, sampled_at, status FROM readings(${table}, ${range.first}, ${range.last}) WHERE ${nodeCondition(node)}
) r
LEFT JOIN (
  SELECT sample_id, series, ${FUNCTIONS[aggregate]}(value) AS combined FROM ${points(measure)}
  WHERE series IN (${transient(list(names))}) GROUP BY sample_id, series
) v ON v.sample_id = r.sample_id
GROUP BY bucket, v.series`;
}
