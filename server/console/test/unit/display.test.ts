// Number and time formats, the time selection and chart data.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  formatBytes,
  formatNumber,
  formatSeconds,
  formatTime,
  localizeTimes,
  parseLocalInput,
  setUtc,
  utcOffset,
} from '../../src/lib/format';
import { alignPoints, breakLines, chooseSeries } from '../../src/lib/series';
import { hasNewBucket, stepOf } from '../../src/lib/steps';
import { relevantWarnings, toNotes } from '../../src/lib/warnings';
import { atParam, parseSelection } from '../../src/state/selection';

process.env.TZ = 'America/St_Johns';

test('numbers have units, and NULL is not zero', () => {
  assert.deepEqual([0, 0.00047, 0.033, 90, null].map(formatSeconds), ['0 s', '470 µs', '33 ms', '1 min 30 s', '–']);
  assert.deepEqual([0, '1536', 2 ** 30].map(formatBytes), ['0 B', '1.5 KiB', '1 GiB']);
  assert.deepEqual(['1234567', 2.345678, 'text'].map(formatNumber), ['1,234,567', '2.35', '–']);
});

test('a value that rounds up to the next unit is shown in that unit', () => {
  assert.deepEqual([0.000_999_999_999, 0.000_999, 0.9999].map(formatSeconds), ['1 ms', '999 µs', '1 s']);
  assert.deepEqual([59.7, 3599.6, 7190].map(formatSeconds), ['1 min', '1 h', '2 h']);
  assert.equal(formatBytes(2 ** 20 - 1), '1 MiB');
});

test('SQL times are UTC and are shown in the local zone', () => {
  assert.equal(formatTime('2020-01-01 03:12:00.123456'), '2019-12-31 23:42:00');
  assert.equal(utcOffset(Date.UTC(2020, 0)), '-03:30');
});

const parse = (search: string) => parseSelection(new URLSearchParams(search));

test('the selection survives the URL', () => {
  assert.deepEqual(parse(`at=${atParam(1_700_000_000_001)}&range=90`), { atMs: 1_700_000_001_000, rangeS: 90 });
  assert.deepEqual(parse(''), { atMs: null, rangeS: 3600 });
  assert.equal(parse('range=10m').rangeS, 600);
  // In a URL, an unescaped plus sign stands for a space.
  for (const at of ['2020-01-01T09:00:00+09:00', '2020-01-01T09:00%2B09:00', '2019-12-31T23:00:00.000-01:00']) {
    assert.equal(parse(`at=${at}`).atMs, Date.UTC(2020, 0), at);
  }
});

test('an invalid time or range in the URL is reported', () => {
  const times = ["x'", '5', '2020-01-01', '2020-01-01T00:00:00', '2020-02-30T00:00:00Z', '%2B200000-01-01T00:00:00Z'];
  for (const at of times) assert.equal(parse(`at=${at}`).invalid, 'at', at);
  for (const range of ['-1', '0', 'NaN', '1e99', '0x10', '10x', '367d']) {
    assert.equal(parse(`range=${range}`).invalid, 'range', range);
  }
});

test('a line breaks at a gap, but not at the times of other lines', () => {
  const point = (series: string, timeMs: number) => ({ series, timeMs, value: 1 });
  const { timesMs, series } = alignPoints([point('a', 0), point('b', 1), point('a', 2), point('a', 20)], 5);
  assert.deepEqual(timesMs, [0, 1, 2, 7, 20]);
  assert.deepEqual(series[0]?.values, [1, undefined, 1, null, 1]);
});

test('an inexact point keeps its mark among the times of other lines, unless it has no value', () => {
  const { series } = alignPoints([
    { series: 'a', timeMs: 2, value: 5, isInexact: true },
    { series: 'b', timeMs: 1, value: null, isInexact: true },
    { series: 'a', timeMs: 3, value: 6 },
  ]);
  assert.deepEqual(
    series.map(({ inexactAt }) => inexactAt),
    [[1], undefined],
  );
});

test("a node's page keeps its own warnings and general ones, each once", () => {
  const kept = [
    { code: 'history_incomplete', message: 'history has a gap' },
    { code: 'node_stale', message: 'node a/b is down', node: 'a/b' },
  ];
  const others = [
    { code: 'node_stale', message: 'node a/bc is stale', node: 'a/bc' },
    { code: 'node_unreported', message: 'node a/b did not report status', node: 'a/b', table: 'status' },
    { code: 'sample_read', message: 'AS OF read sample 1' },
  ];
  assert.deepEqual(
    toNotes(relevantWarnings([...kept, ...others, ...kept], 'a/b')).map((note) => note.text),
    kept.map(({ message }) => message),
  );
});

test("a node's status is noted once, however many tables omit its rows", () => {
  const down = (rest: string, hint?: string) => ({ code: 'node_stale', node: 'a/b', message: `down; ${rest}`, hint });
  const warnings = [down('out of date'), down('omitted', 'see jobs'), down('omitted', 'see queues')];
  assert.deepEqual(toNotes(warnings), [{ node: 'a/b', text: 'down; omitted; see jobs' }]);
});

test('the UTC switch applies to inputs and to the times in messages', () => {
  const message = 'a gap from 2020-01-01 03:12:00.394905 UTC';
  assert.equal(localizeTimes(message), 'a gap from 2019-12-31 23:42:00');
  setUtc(true);
  assert.equal(localizeTimes(message), 'a gap from 2020-01-01 03:12:00');
  assert.equal(parseLocalInput('2020-01-01T00:00'), Date.UTC(2020, 0));
  setUtc(false);
});

test('a gap in history breaks a line, and idle time does not', () => {
  const points = [1, 0, 2].map((value, i) => ({ series: 'a', timeMs: 10 * i, value }));
  assert.deepEqual(alignPoints(breakLines(points, [11])).series, [{ name: 'a', values: [1, 0, null, 2] }]);
});

test('a chart includes the series with the highest spike', () => {
  const chosen = (...spikes: number[]) => chooseSeries(spikes.map((spike) => ({ spike }))).map(({ spike }) => spike);
  assert.deepEqual(chosen(1, 2, 3, 4, 5, 6, 7, 9), [1, 2, 3, 4, 5, 6, 9]);
  assert.deepEqual(chosen(1, 9, 3, 4, 5, 6, 7, 8), [1, 9, 3, 4, 5, 6, 7]);
  assert.deepEqual(chosen(), []);
});

test('a long range has buckets of whole blocks, and advances when one is complete', () => {
  assert.deepEqual([0, 60, 1440, 2880, 10_080, 100_000].map(stepOf), [1, 1, 6, 60, 60, 420]);
  assert.deepEqual(
    [61, 119, 120].map((latest) => hasNewBucket(60, latest, 60)),
    [false, false, true],
  );
});
