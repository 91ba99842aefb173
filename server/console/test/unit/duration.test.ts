import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseDuration, toDuration } from '../../src/lib/duration';

test('a duration is read in its units', () => {
  const expected = {
    '0': 0,
    '45s': 45,
    '10m': 600,
    ' 10 min ': 600,
    '1h30m': 5400,
    '1.1h': 3960,
    '2 days 1 s': 172_801,
  };
  for (const [text, seconds] of Object.entries(expected)) assert.equal(parseDuration(text), seconds, text);
});

test('anything but whole seconds in known units is refused', () => {
  const texts = ['', ' ', '10', '1h 30', '10ms', '10M', '0.5s', '-1m', '1,5h', '1e3s', 'm', '1 constructor', '5m!'];
  for (const text of [...texts, `${'9'.repeat(20)}d`]) assert.equal(parseDuration(text), undefined, text);
});

test('a written duration is exact', () => {
  assert.deepEqual([0, 90, 900, 86_401].map(toDuration), ['0s', '1m 30s', '15m', '1d 1s']);
  for (let seconds = 0; seconds < 700_000; seconds += 997) assert.equal(parseDuration(toDuration(seconds)), seconds);
});
