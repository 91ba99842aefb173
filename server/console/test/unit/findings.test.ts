// Folding findings into the incident that reports the same problem.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { foldIntoIncidents, type Foldable } from '../../src/lib/findings';

const shared = { severity: 'warning', state: 'firing', node_type: 'mysql', node_id: 'a', acknowledged_at: null };
const incident: Foldable = { ...shared, rule: 'incident', item: 'lock_waits' };
const wait: Foldable = { ...shared, rule: 'lock_wait', item: 'session 7' };

test('a lock wait is listed within its incident', () => {
  assert.deepEqual(foldIntoIncidents([wait, incident]), [{ ...incident, related: [wait] }]);
});

test('a finding keeps its row if the incident is another problem or is less urgent', () => {
  const differences: Partial<Foldable>[] = [
    { node_id: 'b' },
    { node_type: 'postgres' },
    { item: 'errors' },
    { item: null },
    { state: 'unknown' },
    { severity: 'info' },
    { acknowledged_at: '2024-01-01 00:00:00' },
  ];
  for (const difference of differences) {
    assert.equal(foldIntoIncidents([{ ...incident, ...difference }, wait]).length, 2, JSON.stringify(difference));
  }
});
