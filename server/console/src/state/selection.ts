// The time picker's selection, as stored in the URL.

import { parseDuration } from '../lib/duration';
import { setParams } from './route';

export const RANGES_S = [300, 900, 3600, 6 * 3600, 86_400, 7 * 86_400];

const RANGE_S_DEFAULT = 3600;
const RANGE_S_MIN = 10;
const RANGE_S_MAX = 366 * 86_400;
const TIME_MS_MAX = Date.UTC(3000, 0);

export interface TimeSelection {
  /** The end of the range, or null to follow the present. */
  atMs: number | null;
  rangeS: number;
}

/** The zone is required. Its plus sign arrives as a space if the link does not escape it. */
const TIME = /^(\d{4}-\d\d-\d\d)T(\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+ -]\d\d:\d\d)$/;

function parseAt(text: string): number | undefined {
  const [, day, time, zone] = TIME.exec(text) ?? [];
  if (!day || !time || !zone) return undefined;
  const atMs = Date.parse(`${day}T${time}${zone.replace(' ', '+')}`);
  // Some browsers read February 30 as a day in March.
  return atMs > 0 && atMs < TIME_MS_MAX && new Date(day).toISOString().startsWith(day) ? atMs : undefined;
}

function parseRange(text: string): number | undefined {
  const seconds = /^\d+$/.test(text) ? Number(text) : parseDuration(text);
  return seconds && seconds <= RANGE_S_MAX ? Math.max(seconds, RANGE_S_MIN) : undefined;
}

/** `invalid` names a parameter that cannot be read. The selection then has its default, and must not be shown. */
export function parseSelection(params: URLSearchParams): TimeSelection & { invalid?: 'at' | 'range' } {
  const [at, range] = [params.get('at'), params.get('range')];
  const atMs = at ? parseAt(at) : null;
  const rangeS = range ? parseRange(range) : RANGE_S_DEFAULT;
  const selection = { atMs: atMs ?? null, rangeS: rangeS ?? RANGE_S_DEFAULT };
  if (atMs === undefined) return { ...selection, invalid: 'at' };
  return rangeS === undefined ? { ...selection, invalid: 'range' } : selection;
}

/** Rounds up to a second, so that a sample's own time selects that sample. */
export const atParam = (timeMs: number) => new Date(Math.ceil(timeMs / 1000) * 1000).toISOString().replace('.000', '');

export const selectTime = (atMs: number | null) => setParams({ at: atMs === null ? null : atParam(atMs) });

/** Includes the samples at both ends, whose times have microseconds. */
export function selectRange(fromMs: number, toMs: number): void {
  setParams({ at: atParam(toMs + 1), range: String(Math.ceil((toMs + 1) / 1000) - Math.floor(fromMs / 1000)) });
}

/** The distance of one step back or forward. */
export const stepS = (selection: TimeSelection) => Math.round(selection.rangeS / 6);

/** Stepping beyond the present returns to live mode. */
export function step(selection: TimeSelection, direction: 1 | -1, nowMs: number): void {
  const atMs = (selection.atMs ?? nowMs) + direction * stepS(selection) * 1000;
  selectTime(atMs < nowMs - 1000 ? atMs : null);
}
