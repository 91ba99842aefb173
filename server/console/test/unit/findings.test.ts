// Folding findings that report the same problem.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { foldByHost, foldIntoIncidents, type Foldable } from '../../src/lib/findings';

const shared = { severity: 'warning', state: 'firing', node_type: 'mysql', node_id: 'a', acknowledged_at: null };
const incident: Foldable = { ...shared, id: '1', rule: 'incident', item: 'lock_waits', incident_id: null };
const wait: Foldable = { ...shared, id: '2', rule: 'lock_wait', item: 'session 7', incident_id: '1' };

test('a finding is listed within the incident that explains it', () => {
  for (const own of [incident, { ...incident, severity: 'critical', node_id: 'b' }]) {
    assert.deepEqual(foldIntoIncidents([wait, own]), [{ ...own, related: [wait] }]);
  }
});

test('a finding keeps its row if its incident is not listed or is less urgent', () => {
  const differences: Partial<Foldable>[] = [
    { id: '3' },
    { state: 'unknown' },
    { severity: 'info' },
    { acknowledged_at: '2024-01-01 00:00:00' },
  ];
  for (const difference of differences) {
    assert.equal(foldIntoIncidents([{ ...incident, ...difference }, wait]).length, 2, JSON.stringify(difference));
  }
  assert.equal(foldIntoIncidents([incident, { ...wait, incident_id: null }]).length, 2);
});

const cpu: Foldable = { ...wait, rule: 'cpu_high', item: 'cpu', incident_id: null };
const hostCpu: Foldable = { ...cpu, id: '3', node_type: 'host' };

test('a busy host is one finding, under its host node', () => {
  assert.deepEqual(
    foldByHost([cpu, hostCpu], () => 'vm'),
    [{ ...hostCpu, sameHost: [cpu] }],
  );
});

test('findings stay apart unless they are the same problem of the same known host', () => {
  assert.equal(foldByHost([cpu, hostCpu], ({ id }) => id).length, 2);
  assert.equal(foldByHost([cpu, hostCpu], () => undefined).length, 2);
  assert.equal(foldByHost([wait, { ...wait, id: '3' }], () => 'vm').length, 2);
  for (const difference of [{ rule: 'memory_high' }, { state: 'pending' }, { acknowledged_at: '2024-01-01' }]) {
    assert.equal(foldByHost([cpu, { ...hostCpu, ...difference }], () => 'vm').length, 2, JSON.stringify(difference));
  }
});
