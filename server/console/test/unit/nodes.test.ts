// What a node's page shows.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeKind } from '../../src/lib/nodeKind';
import { health } from '../../src/pages/nodes/health';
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
    health({ status, failure, findings: severity && { severity, titles: '', since: '' } }).label;
  assert.equal(label('up'), 'up');
  assert.equal(label('up', 'warning'), 'warning');
  assert.equal(label('up', 'critical', 'timeout'), 'critical');
  assert.equal(label('stale', 'warning'), 'stale');
  assert.equal(label('stale', 'critical', 'refused'), 'unreachable');
  assert.equal(label('down', 'critical'), 'down');
  assert.equal(health({ status: 'down', isRetired: true }).label, 'retired');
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
