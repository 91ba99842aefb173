// Formats numbers and times for display. Times are in the browser's time zone.

import type { Value } from '../api/query';

const MISSING = '–';

export function toNumber(value: Value | undefined): number | null {
  const number = value == null || value === '' ? NaN : Number(value);
  return Number.isFinite(number) ? number : null;
}

const numeric = (format: (value: number) => string) => (value: Value | undefined) => {
  const number = toNumber(value);
  return number === null ? MISSING : format(number);
};

const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const PRECISE = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 });

export const formatNumber = numeric((value) => (Math.abs(value) >= 100 ? WHOLE : PRECISE).format(value));
export const formatPercent = numeric((value) => `${value.toFixed(0)}%`);

/** The smallest value that three significant digits show as 1. */
const ROUNDS_TO_ONE = 0.9995;

/** Uses the largest unit that the rounded value reaches. `units` is in ascending order. */
const scaled = (units: [size: number, name: string][]) =>
  numeric((value) => {
    const [size, name] = units.findLast(([size]) => (Math.abs(value) || 1) >= size * ROUNDS_TO_ONE) ??
      units[0] ?? [1, ''];
    return `${formatNumber(value / size)} ${name}`;
  });

export const formatBytes = scaled(['B', 'KiB', 'MiB', 'GiB', 'TiB'].map((name, power) => [1024 ** power, name]));

export const formatSeconds = scaled([
  [1e-6, 'µs'],
  [1e-3, 'ms'],
  [1, 's'],
  [60, 'min'],
  [3600, 'h'],
  [86_400, 'd'],
]);

export const plural = (count: number, noun: string) => `${formatNumber(count)} ${noun}${count === 1 ? '' : 's'}`;

/** Converts a SQL time, which is in UTC, to RFC 3339. Times with an offset are unchanged. */
export function toRfc3339(time: string): string {
  return /^\S+ [\d:.]+$/.test(time) ? `${time.replace(' ', 'T')}Z` : time;
}

/** Returns milliseconds since the Unix epoch. */
export const parseTime = (time: string) => Date.parse(toRfc3339(time));

export const toSqlTime = (timeMs: number) => new Date(timeMs).toISOString().slice(0, 19).replace('T', ' ');

/** The value of a `datetime-local` input. */
export function toLocalInput(timeMs: number): string {
  return new Date(timeMs - new Date(timeMs).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/** Omits the date if it is today's. */
export function formatTime(time: string | number | null): string {
  const timeMs = typeof time === 'string' ? parseTime(time) : time;
  if (timeMs === null || Number.isNaN(timeMs)) return MISSING;
  const local = toLocalInput(timeMs);
  return local.startsWith(toLocalInput(Date.now()).slice(0, 10)) ? local.slice(11) : local.replace('T', ' ');
}

export const timeZoneName = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/** The browser's offset at a time, such as `+01:00`. */
export function utcOffset(timeMs: number): string {
  const minutes = -new Date(timeMs).getTimezoneOffset();
  return (minutes < 0 ? '-' : '+') + new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
}
