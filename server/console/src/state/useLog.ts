// Reads the entries of a log table in the selected range. Nodes keep only their latest ones, and history has the rest.

import { useMemo } from 'preact/hooks';
import { historyOf } from '../sql/pushed';
import { identifier, joined, sql, suspended, transient, type Sql } from '../sql/template';
import { useSampleRange } from './sampleRange';
import { useTime } from './time';
import { isSettled, useQuery, type QueryState } from './useQuery';

export const ENTRIES_MAX = 200;

export interface Log<Row> {
  table: string;
  /** The columns that identify an entry, including `time`. */
  key: (keyof Row & string)[];
  /** Columns that can grow after an entry has appeared. */
  growing?: (keyof Row & string)[];
  /** Entries are in descending order of this column. */
  order: keyof Row & string;
}

export function useLog<Row>(log: Log<Row>, condition: Sql): { query: QueryState<Row>; extras: QueryState<Row>[] } {
  const time = useTime();
  const range = useSampleRange();
  const key = joined(log.key.map(identifier));
  const growing = (log.growing ?? []).map(identifier);
  const select = (table: Sql, filter = sql`TRUE`) => sql`
SELECT ${joined([key, ...growing])} FROM ${table}
WHERE ${condition} AND time BETWEEN ${time.from} AND ${time.to} AND ${filter}`;
  const added = (first: Sql, last: Sql) =>
    select(sql`changes(${historyOf(log.table)}, ${first}, ${last})`, sql`change_type = 'added'`);
  const limit = sql`ORDER BY ${joined([...new Set([log.order, ...(log.growing ?? [])])].map((name) => sql`${identifier(name)} DESC`))} LIMIT ${ENTRIES_MAX}`;
  const sampled = useQuery<Row>(sql`${added(range.first, range.last)}\n${limit}`);
  // Only the samples after the range and the current rows are polled.
  const tail = range.last.text === time.lastSample.text ? sql`` : sql`UNION ${added(range.last, time.lastSample)}`;
  const current = sql`${select(time.table(log.table, 'lastKnown'))}\n${transient(tail)}\n${limit}`;
  const latest = useQuery<Row>(time.isPast ? suspended(current) : current);

  const main = time.isPast || !isSettled(sampled) ? sampled : latest;
  const answer = useMemo(() => {
    const newestLast = [...(latest.answer?.rows ?? []), ...(sampled.answer?.rows ?? [])].reverse();
    const distinct = new Map(newestLast.map((row) => [JSON.stringify(log.key.map((name) => row[name])), row]));
    const rows = [...distinct.values()].sort((a, b) => (a[log.order] < b[log.order] ? 1 : -1));
    const isCut = [latest.answer, sampled.answer].some((own) => own?.rows.length === ENTRIES_MAX);
    return main.answer && { ...main.answer, rows: rows.slice(0, ENTRIES_MAX), isCut };
  }, [log, main.answer, latest.answer, sampled.answer]);
  return { query: { ...main, answer }, extras: main === sampled ? [] : [sampled] };
}
