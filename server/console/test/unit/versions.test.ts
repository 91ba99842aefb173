import assert from 'node:assert/strict';
import { test } from 'node:test';
import { recentVersions, type VersionRate } from '../../src/lib/versions';

function rate(version: string, bucket: number, requests: number): VersionRate {
  return { version, bucket: String(bucket), time: '', requests, failures: null, seconds: null, is_lower_bound: '0' };
}

test('a canary precedes a busier version, and a version without requests is omitted', () => {
  const rows = [rate('old', 8, 900), rate('stable', 9, 900), rate('stable', 10, 900), rate('canary', 10, 1)];
  assert.deepEqual(recentVersions([...rows, rate('idle', 10, 0)]), ['canary', 'stable', 'old']);
});
