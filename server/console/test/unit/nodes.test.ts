// What a node's page shows.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { health } from '../../src/lib/health';
import { nodeKind } from '../../src/lib/nodeKind';
import { describeFleet, isActive, nodeTypes, type NodeGroup } from '../../src/lib/nodeTypes';
import { labelList } from '../../src/state/nodes';

const builtIn = (...names: string[]) => names.map((table_name) => ({ table_name, kind: 'built-in' }));
const QUEUES = { table_name: 'queues', kind: 'custom' };

function tabs(tables: { table_name: string; kind?: string }[], engine?: string): string {
  return nodeKind({ engine, hasMembers: false, tables })
    .tabs.map(({ name }) => name)
    .join(' ');
}

test('internal labels are hidden', () => {
  assert.deepEqual(labelList('{"unum.push_keys":"0 f6","unumber":"1","zone":"unum.a"}'), ['unumber=1', 'zone=unum.a']);
});

test("a node's health is its worst problem", () => {
  const label = (status: string, severity?: 'warning' | 'critical', failure?: string) =>
    health({ status, failure, findings: severity && { severity } }).label;
  assert.equal(label('up'), 'up');
  assert.equal(label('up', 'warning'), 'warning');
  assert.equal(label('up', 'critical', 'timeout'), 'critical');
  assert.equal(label('stale', 'warning'), 'stale');
  assert.equal(label('stale', 'critical', 'refused'), 'unreachable');
  assert.equal(label('down', 'critical'), 'down');
  assert.equal(health({ status: 'down', isRetired: true }).label, 'retired');
});

const group = (node_type: string, nodes: number, status: string, rest?: Partial<NodeGroup>): NodeGroup => ({
  node_type,
  nodes,
  status,
  version: '1',
  removedInRange: 0,
  ...rest,
});

test('removed and retired nodes do not count against health', () => {
  const retired = { isRetired: true, version: '0' };
  const types = nodeTypes([
    group('web', 60, 'removed', retired),
    group('web', 5, 'up'),
    group('web', 1, 'down', retired),
  ]);
  assert.equal(describeFleet(types), '5 of 5 healthy');
  assert.deepEqual(types[0]?.versions, [{ version: '1', nodes: 5, healthy: 5 }]);
  assert.deepEqual(
    types[0].states.map(({ label }) => label),
    ['up', 'retired'],
  );
  assert.equal(describeFleet([]), 'no running nodes');
});

test('a stopped node is listed last, and counts neither as healthy nor as unhealthy', () => {
  const lastState = { version: '0', failure: 'refused', findings: { severity: 'critical' } } as const;
  const types = nodeTypes([group('web', 2, 'stopped', lastState), group('web', 5, 'up')]);
  assert.equal(describeFleet(types), '5 of 5 healthy');
  assert.deepEqual(types[0]?.versions, [{ version: '1', nodes: 5, healthy: 5 }]);
  assert.deepEqual(types[0].states.at(-1), { label: 'stopped', tone: 'neutral', nodes: 2 });
});

test('each version of a deploy has its own health', () => {
  const types = nodeTypes([
    group('web', 3, 'down', { version: '2' }),
    group('web', 1, 'up', { version: '2', findings: { severity: 'warning' } }),
    group('web', 2, 'up', { version: '2' }),
    group('web', 10, 'up'),
  ]);
  assert.equal(describeFleet(types), '12 of 16 healthy · 3 critical');
  assert.deepEqual(types[0]?.versions, [
    { version: '1', nodes: 10, healthy: 10 },
    { version: '2', nodes: 6, healthy: 2 },
  ]);
});

test('the least healthy types come first, and one without nodes stays while it loses them', () => {
  const types = nodeTypes([
    group('ancient', 9, 'removed'),
    group('crashing', 9, 'removed', { removedInRange: 9 }),
    group('unum', 3, 'up'),
    group('web', 1, 'up'),
    group('worn', 1, 'stale'),
    group('wrecked', 1, 'down'),
  ]);
  assert.deepEqual(
    types.filter(isActive).map(({ name }) => name),
    ['wrecked', 'worn', 'web', 'unum', 'crashing'],
  );
});

test('a program opens on its tables, even if they have the names of database tables', () => {
  const rejected = { table_name: 'processlist' };
  assert.equal(tabs([QUEUES, rejected, ...builtIn('node_info', 'status', 'transactions')]), 'pushed health settings');
});

test('a host opens on its health, even with a custom table', () => {
  assert.equal(tabs([QUEUES, ...builtIn('node_info', 'hardware', 'sources')]), 'health settings host pushed');
});

test('a database is known by its source or by its tables', () => {
  assert.equal(tabs([QUEUES], 'mysql'), 'health sessions tables logs settings host pushed');
  assert.equal(tabs(builtIn('statements_summary')), 'health sessions logs settings host pushed');
});
