// Resolves the selected time to history samples, and provides the SQL fragments that move a query there.

import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import { query } from '../api/query';
import { formatTime, toSqlTime } from '../lib/format';
import { clusterTable, tableAtSample, type Rows } from '../sql/pushed';
import { integer, sql, type Obstacle, type Sql } from '../sql/template';
import type { TimeSelection } from './selection';
import { useQuery, type QueryState } from './useQuery';

interface SampleRow {
  first_id: string | null;
  first_at: string | null;
  last_id: string | null;
  last_at: string | null;
  oldest_at: string | null;
}

export interface Samples {
  firstId: string;
  firstAt: string;
  lastId: string;
  lastAt: string;
}

export interface TimeWindow extends TimeSelection {
  isPast: boolean;
  /** The first and last sample in the range, if it has any. */
  samples?: Samples;
  /** The ends of the range, as SQL expressions. */
  from: Sql;
  to: Sql;
  /** `cluster_T` or `last_known.T` at the selected time. */
  table: (name: string, rows: Rows) => Sql;
  /** The nodes at the selected time, including removed ones. */
  nodes: Sql;
  /** The ID of the sample that `table` reads in the past. */
  sample: Sql;
  /** The IDs of the first and last sample, for history queries. They block the query if they are equal. */
  firstSample: Sql;
  lastSample: Sql;
}

function obstacleOf(samples: QueryState<SampleRow>, oldest: string | null | undefined): Obstacle {
  if (samples.error) return { kind: 'unavailable', message: `History is unavailable: ${samples.error.message}` };
  if (!samples.answer) return { kind: 'loading' };
  const start = oldest ? `History starts at ${formatTime(oldest)}.` : 'None has been taken yet.';
  return { kind: 'unavailable', message: `This range has too few history samples. ${start}` };
}

const samplesBetween = (from: Sql, to: Sql) => sql`
SELECT MIN(sample_id) AS first_id, MIN(sampled_at) AS first_at, MAX(sample_id) AS last_id, MAX(sampled_at) AS last_at,
  (SELECT MIN(sampled_at) FROM information_schema.history_samples) AS oldest_at
FROM information_schema.history_samples
WHERE NOT is_lost AND sampled_at BETWEEN ${from} AND ${to}`;

function samplesOf(row: SampleRow | undefined): Samples | undefined {
  if (!(row?.first_id && row.first_at && row.last_id && row.last_at)) return undefined;
  return { firstId: row.first_id, firstAt: row.first_at, lastId: row.last_id, lastAt: row.last_at };
}

/** Reads the range's samples again. The window's own are as old as its last refresh. */
export async function readSamples({ from, to }: TimeWindow, signal: AbortSignal): Promise<Samples> {
  const samples = samplesOf((await query<SampleRow>(samplesBetween(from, to).text, { signal })).rows[0]);
  if (!samples) throw new Error('This range has no history samples.');
  return samples;
}

export function useTimeWindow(selection: TimeSelection): TimeWindow {
  const { atMs, rangeS } = selection;
  const isPast = atMs !== null;
  const to = isPast ? sql`${toSqlTime(atMs)}` : sql`NOW(6)`;
  const from = isPast ? sql`${toSqlTime(atMs - rangeS * 1000)}` : sql`NOW() - INTERVAL ${rangeS} SECOND`;
  const state = useQuery<SampleRow>(samplesBetween(from, to));

  const row = state.answer?.rows[0];
  const samples = samplesOf(row);
  const blocked: Sql = { ...sql`NULL`, obstacle: obstacleOf(state, row?.oldest_at) };
  const sample = (id: string): Sql => ({ ...integer(id), identity: from.text + to.text, readsSamples: true });
  const hasInterval = samples && samples.firstId !== samples.lastId;
  const last = samples ? sample(samples.lastId) : blocked;
  return {
    ...selection,
    isPast,
    samples,
    from,
    to,
    table: (name, rows) =>
      isPast ? tableAtSample(name, rows, last) : { ...clusterTable(name, rows), readsCurrent: true },
    nodes: isPast ? sql`last_known.nodes AS OF SAMPLE ${last}` : { ...sql`last_known.nodes`, readsCurrent: true },
    sample: last,
    firstSample: hasInterval ? sample(samples.firstId) : blocked,
    lastSample: hasInterval ? sample(samples.lastId) : blocked,
  };
}

export const TimeContext = createContext<TimeWindow | null>(null);

export function useTime(): TimeWindow {
  const time = useContext(TimeContext);
  if (!time) throw new Error('useTime requires a TimeContext');
  return time;
}
