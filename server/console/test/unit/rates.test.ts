// The points of a rate chart during deploys and after crashes.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rateBuckets, type RateRow } from '../../src/lib/rates';

const minute = (number: number) => `2026-01-01 00:${String(number).padStart(2, '0')}:00`;

const row = (bucket: number, series: string | null, value: number | null, more: Partial<RateRow> = {}): RateRow => ({
  bucket: String(bucket),
  started_at: minute(bucket - 1),
  time: minute(bucket),
  origin: 'web',
  series,
  value,
  is_lower_bound: '0',
  has_unknown_key: '0',
  ...more,
});

/** The line of a series of `web`, with `-` where it breaks. */
function line(series: string, rows: RateRow[], startsAtZero = true): string {
  const points = rateBuckets(rows, [{ series, origin: 'web' }], startsAtZero).map(({ values, incomplete }) => {
    const value = values.get(series) ?? null;
    return value === null ? '-' : `${incomplete.has(series) ? '≥' : ''}${value}`;
  });
  return points.join(' ');
}

test('a key that new processes have not counted yet is idle, but only if they declare their counters', () => {
  const rows = [row(11, 'a', 3), row(8, null, 9), row(9, 'a', 2), row(10, 'b', 9), row(12, null, 0)];
  assert.equal(line('a', rows), '0 2 0 3 0');
  assert.equal(line('a', rows, false), '- 2 - 3 -');
});

test('a line breaks where its origin has no nodes or no data', () => {
  const rows = [row(1, 'a', 2), row(2, null, 9, { origin: 'api' }), row(3, null, null), row(4, 'a', 3), row(6, 'a', 4)];
  assert.equal(line('a', rows), '2 - - 3 - 4');
});

test('a key outside a partial table is unknown, not idle', () => {
  const unknown: Partial<RateRow> = { is_lower_bound: '1' };
  const rows = [
    row(1, null, 9),
    row(2, 'a', null, unknown),
    row(3, 'a', 5),
    row(4, 'a', null, unknown),
    row(5, null, 9),
  ];
  assert.equal(line('a', rows), '- - 5 - -');
});

test('a lower bound marks its own series', () => {
  const rows = [row(1, 'a', 2, { is_lower_bound: '1' }), row(1, 'b', 7), row(2, 'a', 3), row(2, 'b', 8)];
  assert.deepEqual([line('a', rows), line('b', rows)], ['≥2 3', '7 8']);
});

test('a crash without a key marks every series of its origin', () => {
  const crash: Partial<RateRow> = { is_lower_bound: '1', has_unknown_key: '1' };
  const rows = [
    row(1, 'a', 2),
    row(1, null, null, crash),
    row(2, 'a', 3),
    row(2, null, null, { ...crash, origin: 'api' }),
  ];
  assert.deepEqual([line('a', rows), line('b', rows)], ['≥2 3', '≥0 0']);
});
