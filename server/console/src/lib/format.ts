// Formats numbers and times for display. Times are in the browser's time zone, or in UTC.

import type { Value } from '../api/query';

const MISSING = '–';

export function toNumber(value: Value | undefined): number | null {
  const number = value == null || value === '' ? NaN : Number(value);
  return Number.isFinite(number) ? number : null;
}

export const ratio = (dividend: Value | undefined, divisor: Value | undefined) =>
  toNumber((toNumber(dividend) ?? NaN) / (toNumber(divisor) ?? NaN));

const numeric = (format: (value: number) => string) => (value: Value | undefined) => {
  const number = toNumber(value);
  return number === null ? MISSING : format(number);
};

const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const PRECISE = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 });

const SCIENTIFIC = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3, notation: 'scientific' });

const formatDouble = numeric((value) => {
  // A double lacks the last digits of such a number.
  if (Math.abs(value) > Number.MAX_SAFE_INTEGER) return `≈${SCIENTIFIC.format(value)}`;
  if (value > 0 && value < 0.001) return '<0.001';
  return (Math.abs(value) >= 100 ? WHOLE : PRECISE).format(value);
});

/** An integer that arrives as a string keeps all its digits. */
export const formatNumber = (value: Value | undefined) =>
  typeof value === 'string' && /^-?\d+$/.test(value) ? WHOLE.format(BigInt(value)) : formatDouble(value);

/** Orders the values of one column, with NULL first. Its BIGINT and DECIMAL values have one scale, and compare exactly. */
export function compareNumbers(a: Value | undefined, b: Value | undefined): number {
  const difference = (toNumber(a) ?? -Number.MAX_VALUE) - (toNumber(b) ?? -Number.MAX_VALUE);
  const isExact = (value: Value | undefined): value is string =>
    typeof value === 'string' && /^-?\d+(\.\d+)?$/.test(value);
  if (difference !== 0 || !isExact(a) || !isExact(b)) return difference;
  return Number(BigInt(a.replace('.', '')) - BigInt(b.replace('.', '')));
}

/** Average active sessions. */
export const formatLoad = numeric((value) => (value > 0 && value < 0.01 ? '<0.01' : formatNumber(value.toFixed(2))));
export const formatRatio = numeric((value) => `${Number((100 * value).toFixed(2))}%`);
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

const formatShort = scaled([
  [1e-6, 'µs'],
  [1e-3, 'ms'],
  [1, 's'],
]);

/** From a minute on, a duration has two whole units. */
const UNIT_PAIRS = [
  [86_400, 'd', 3600, 'h'],
  [3600, 'h', 60, 'min'],
  [60, 'min', 1, 's'],
] as const;

export const formatSeconds = numeric((value) => {
  const pair = UNIT_PAIRS.find(([size]) => Math.round(value) >= size);
  if (!pair) return formatShort(value);
  const [size, name, restSize, restName] = pair;
  const rounded = Math.round(value / restSize) * restSize;
  const rest = (rounded % size) / restSize;
  return `${formatNumber(Math.floor(rounded / size))} ${name}${rest ? ` ${rest} ${restName}` : ''}`;
});

/** Cuts out the middle, because similar names and statements often differ at the end. */
export const shorten = (text: string, chars: number) =>
  text.length <= chars ? text : `${text.slice(0, chars / 2)}…${text.slice(-chars / 2)}`;

export const plural = (count: number, noun: string) => `${formatNumber(count)} ${noun}${count === 1 ? '' : 's'}`;

/** Converts a SQL time, which is in UTC, to RFC 3339. Times with an offset are unchanged. */
export function toRfc3339(time: string): string {
  return /^\S+ [\d:.]+$/.test(time) ? `${time.replace(' ', 'T')}Z` : time;
}

/** Returns milliseconds since the Unix epoch. */
export const parseTime = (time: string) => Date.parse(toRfc3339(time));

export const toSqlTime = (timeMs: number) => new Date(timeMs).toISOString().slice(0, 19).replace('T', ' ');

let usesUtc = false;
export const isUtc = () => usesUtc;
export const setUtc = (value: boolean) => (usesUtc = value);

const offsetMinutes = (timeMs: number) => (usesUtc ? 0 : -new Date(timeMs).getTimezoneOffset());

export const parseLocalInput = (text: string, isInUtc = usesUtc) => Date.parse(isInUtc ? `${text}Z` : text);

/** The value of a `datetime-local` input. */
export function toLocalInput(timeMs: number): string {
  return new Date(timeMs + offsetMinutes(timeMs) * 60_000).toISOString().slice(0, 19);
}

/** Omits the date if it is today's. */
export function formatTime(time: string | number | null): string {
  const timeMs = typeof time === 'string' ? parseTime(time) : time;
  if (timeMs === null || Number.isNaN(timeMs)) return MISSING;
  const local = toLocalInput(timeMs);
  return local.startsWith(toLocalInput(Date.now()).slice(0, 10)) ? local.slice(11) : local.replace('T', ' ');
}

/** Converts the UTC times in a server's message. */
export const localizeTimes = (text: string) =>
  text.replace(/\b(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)(?:\.\d+)?(?: UTC|Z)\b/g, (_, day: string, time: string) =>
    formatTime(`${day} ${time}`),
  );

export const timeZoneName = () => (usesUtc ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone);

/** The offset at a time, such as `+01:00`. */
export function utcOffset(timeMs: number): string {
  const minutes = offsetMinutes(timeMs);
  return (minutes < 0 ? '-' : '+') + new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
}
