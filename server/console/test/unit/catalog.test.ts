// Which queries are skipped because their table does not exist.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listing, privilegesToRead } from '../../src/lib/catalog';
import { clusterTable, historyOf, tableAtSample } from '../../src/sql/pushed';
import { sql } from '../../src/sql/template';

const isListed = listing([
  { table_name: 'fresh', place: 'present', first_sample_id: null, last_sample_id: null },
  { table_name: 'node_infos', place: 'present', first_sample_id: null, last_sample_id: null },
  { table_name: 'dropped', place: 'history', first_sample_id: '2', last_sample_id: '4' },
  { table_name: 'kept', place: 'history', first_sample_id: '3', last_sample_id: '9' },
]);

test('a query uses the tables of its parts, and none that its values name', () => {
  const past = sql`(SELECT 1 FROM ${tableAtSample('b', 'lastKnown', sql`7`)})`;
  assert.deepEqual(sql`${clusterTable('a', 'running')} ${past} ${historyOf('c')} ${'cluster_d'}`.uses, [
    { table: 'a', at: 'present' },
    { table: 'b', at: 7 },
    { table: 'c', at: 'history' },
  ]);
});

test("a table's name says whether it has the nodes that no longer run", () => {
  assert.equal(clusterTable('a_1', 'running').text, 'cluster_a_1');
  assert.equal(clusterTable('a` b', 'running').text, '`cluster_a`` b`');
  assert.equal(clusterTable('a` b', 'lastKnown').text, 'last_known.`a`` b`');
  assert.equal(tableAtSample('a', 'lastKnown', sql`7`).text, 'last_known.`a` AS OF SAMPLE 7');
});

test('the present and history list their tables separately', () => {
  const places = (table: string) => (['present', 'history'] as const).filter((at) => isListed({ table, at }));
  assert.deepEqual(['FRESH', 'node_info', 'dropped', 'other'].map(places), [['present'], ['present'], ['history'], []]);
});

test('a table of the latest sample is expected in newer ones', () => {
  const samples = (table: string) => [1, 2, 3, 4, 5, 9, 10].filter((at) => isListed({ table, at }));
  assert.deepEqual(samples('dropped'), [2, 3, 4]);
  assert.deepEqual(samples('kept'), [3, 4, 5, 9, 10]);
});

test('only an administrator knows that an arbitrary table is absent', () => {
  assert.deepEqual(['sources', 'lock_waits', 'queues'].map(privilegesToRead), [
    ['SELECT ON *'],
    ['SELECT ON *', 'PROCESS'],
    ['ALL'],
  ]);
});
