// Queries that chart a numeric column of a pushed table, as it is or as a rate.

import type { ResultColumn } from '../api/query';
import { BY_NODE, BY_TYPE, type Choice } from '../lib/measure';
import type { Series } from '../lib/rates';
import { nodeCondition } from './nodes';
import { historyOf, historyTable } from './pushed';
import { identifier, joined, list, sql, transient, type Sql } from './template';

/** A series is named by this many characters of each value. */
const SERIES_NAME_CHARS_MAX = 200;

/** The only series of a chart without groups. */
export const ALL_ROWS: Series = { series: 'All rows', origin: '' };

const NODE_NAME = sql`CONCAT(t.node_type, '/', t.node_id)`;

const FUNCTIONS = { sum: sql`SUM`, average: sql`AVG`, maximum: sql`MAX` };

export interface Measure extends Choice {
  table: string;
  /** All pushed columns. */
  columns: ResultColumn[];
  /** `type`, `type/id`, or the empty string for all nodes. */
  nodes: string;
  /** Combines the rows of one series in one sample. */
  aggregate: keyof typeof FUNCTIONS;
  /** Whether each node's rows of a series are first added up, so that `aggregate` combines nodes. */
  isPerNode?: boolean;
  range: { first: Sql; last: Sql; step: Sql };
}

const ADDED_BY_HISTORY = ['sample_id', 'sampled_at'];
const ADDED_BY_RATES = [
  ...ADDED_BY_HISTORY,
  'bucket',
  'peak_rate',
  'peak_average',
  'is_lower_bound',
  'interval_s',
  'previous_sample_id',
  'first_sample_id',
  'last_sample_id',
];

/** A column's name in `history.T` or `rates`, where the added columns keep theirs. */
export function historyName(column: string, columns: ResultColumn[], isRate: boolean): string {
  if (!(isRate ? ADDED_BY_RATES : ADDED_BY_HISTORY).includes(column)) return column;
  const names = new Set(columns.map(({ name }) => name));
  let renamed = `${column}_`;
  while (names.has(renamed)) renamed += '_';
  return renamed;
}

/** Unum's replicas count as well, because they can push the table. */
const onNodes = ({ nodes }: Measure) => (nodes ? nodeCondition(nodes) : sql`TRUE`);

/** Reading all samples of many nodes takes too long, so a point is then the last sample of its bucket. */
export const readsPeaks = ({ nodes }: Measure) => nodes.includes('/');

const pushed = ({ columns, isRate }: Measure, column: string) =>
  sql`t.${identifier(historyName(column, columns, isRate))}`;

function seriesName(measure: Measure): Sql {
  const parts = measure.by.map((name) => {
    if (name === BY_TYPE) return sql`t.node_type`;
    if (name === BY_NODE) return NODE_NAME;
    const isBinary = measure.columns.some((column) => column.name === name && column.type === 'BLOB');
    const text = isBinary ? sql`LOWER(HEX(${pushed(measure, name)}))` : sql`CAST(${pushed(measure, name)} AS CHAR)`;
    return sql`COALESCE(NULLIF(LEFT(${text}, ${SERIES_NAME_CHARS_MAX}), ''), '(none)')`;
  });
  return parts.length > 0 ? sql`CONCAT_WS(' · ', ${joined(parts)})` : sql`${ALL_ROWS.series}`;
}

function originName({ by }: Measure): Sql {
  if (by.includes(BY_NODE)) return NODE_NAME;
  return by.includes(BY_TYPE) ? sql`t.node_type` : sql`''`;
}

/** Matches the row of NULLs that stands for a process that crashed before it had any rows. */
function hasUnknownKey(measure: Measure): Sql {
  if (measure.key.length === 0) return sql`FALSE`;
  const names = [...measure.key, measure.column];
  return names.reduce((all, name) => sql`${all} AND ${pushed(measure, name)} IS NULL`, sql`t.is_lower_bound`);
}

/** Renames the user's columns first, so that none can be mistaken for an alias. */
function ratePoints(measure: Measure, step: Sql): Sql {
  const { table, column, key, range } = measure;
  const rows = sql`(
  SELECT t.sample_id, t.bucket AS started_at, t.sampled_at, ${NODE_NAME} AS node, ${originName(measure)} AS origin,
    ${seriesName(measure)} AS series, ${pushed(measure, column)} AS value,
    t.is_lower_bound, ${hasUnknownKey(measure)} AS has_unknown_key
  FROM rates(${historyOf(table)}, ${range.first}, ${range.last}, ${step}, ${key.join(', ')}, ${column}) t
  WHERE ${onNodes(measure)}
) p`;
  if (!measure.isPerNode) return rows;

  return sql`(
  SELECT sample_id, MAX(started_at) AS started_at, MAX(sampled_at) AS sampled_at, origin, series, SUM(value) AS value,
    MAX(is_lower_bound) AS is_lower_bound, has_unknown_key
  FROM ${rows} GROUP BY sample_id, node, origin, series, has_unknown_key
) n`;
}

/** Omits the rows of nodes whose table was stale. The status comes from `readings`, because a table may have its own. */
function valuePoints(measure: Measure): Sql {
  const { table, column, range } = measure;
  const isRead = readsPeaks(measure) ? sql`TRUE` : sql`(sample_id % ${range.step} = 0 OR sample_id = ${range.last})`;
  const selected = sql`${onNodes(measure)} AND sample_id BETWEEN ${range.first} AND ${range.last} AND ${isRead}`;
  const rows = sql`(
  SELECT t.sample_id, ${NODE_NAME} AS node, ${seriesName(measure)} AS series,
    CAST(${pushed(measure, column)} AS DOUBLE) AS value
  FROM (SELECT * FROM ${historyTable(table)} WHERE ${selected}) t
  WHERE NOT EXISTS (
    SELECT 1 FROM (SELECT * FROM readings(${historyOf(table)}, ${range.first}, ${range.last}) WHERE ${selected}) r
    WHERE r.status <> 'up' AND r.sample_id = t.sample_id AND r.node_type = t.node_type AND r.node_id = t.node_id)
) p`;
  if (!measure.isPerNode) return rows;

  return sql`(SELECT sample_id, series, SUM(value) AS value FROM ${rows} GROUP BY sample_id, node, series) n`;
}

/** The largest series, each with the number of all series. */
export const largestSeries = (measure: Measure, limit: number) => sql`
SELECT series, origin, COUNT(*) OVER () AS total FROM (
  SELECT series, ${measure.isRate ? sql`MIN(origin)` : sql`''`} AS origin, ${FUNCTIONS[measure.aggregate]}(value) AS size
  FROM ${measure.isRate ? ratePoints(measure, sql`NULL`) : valuePoints(measure)}
  WHERE value IS NOT NULL GROUP BY series
) s ORDER BY size DESC, series LIMIT ${limit}`;

function isAmong(field: keyof Series, drawn: Series[], { by }: Measure): Sql {
  const names = [...new Set(drawn.map((own) => own[field]))].sort();
  return by.length > 0 ? sql`${identifier(field)} IN (${transient(list(names))})` : sql`TRUE`;
}

/** The rate of each drawn series in each bucket, and one row for the rest of its origin. */
export const seriesRates = (measure: Measure, drawn: Series[]) => sql`
SELECT sample_id AS bucket, MAX(started_at) AS started_at, MAX(sampled_at) AS time, origin, drawn AS series,
  ${FUNCTIONS[measure.aggregate]}(value) AS value,
  MAX(is_lower_bound) AS is_lower_bound, MAX(has_unknown_key) AS has_unknown_key
FROM (
  SELECT *, IF(${isAmong('series', drawn, measure)} AND NOT has_unknown_key, series, NULL) AS drawn
  FROM ${ratePoints(measure, measure.range.step)}
  WHERE ${isAmong('origin', drawn, measure)} AND sample_id IS NOT NULL
) d GROUP BY sample_id, origin, drawn`;

/** The value of each series in each bucket. A bucket without any has a row too, so that the lines break there. */
export function seriesValues(measure: Measure, drawn: Series[]): Sql {
  const { aggregate, range } = measure;
  return sql`
SELECT (s.sample_id - 1) DIV ${range.step} AS bucket, MAX(s.sampled_at) AS time, v.series, MAX(v.combined) AS value
FROM information_schema.history_samples s
LEFT JOIN (
  SELECT sample_id, series, ${FUNCTIONS[aggregate]}(value) AS combined FROM ${valuePoints(measure)}
  WHERE ${isAmong('series', drawn, measure)} GROUP BY sample_id, series
) v ON v.sample_id = s.sample_id
WHERE s.sample_id BETWEEN ${range.first} AND ${range.last}
GROUP BY bucket, v.series`;
}

/** Returns a row if a node has two rows with the same key, whose rate is unknown. */
export const duplicateKey = (measure: Measure, rows: Sql) => sql`
SELECT 1 FROM ${rows} t WHERE ${onNodes(measure)}
GROUP BY ${joined(['node_type', 'node_id', ...measure.key].map((name) => sql`t.${identifier(name)}`))}
HAVING COUNT(*) > 1 LIMIT 1`;
