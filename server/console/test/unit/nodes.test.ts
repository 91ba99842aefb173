// What a node's page shows.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeKind } from '../../src/lib/nodeKind';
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
