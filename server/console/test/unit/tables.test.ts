// The columns, freshness and queries of pushed tables. The browser tests run the queries.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { choose, rolesOf } from '../../src/lib/measure';
import {
  byBucket,
  describeOptions,
  isOutdated,
  nodeStatus,
  ownColumns,
  stateOf,
  summaryState,
  withProblems,
  type TableOptions,
} from '../../src/lib/tables';
import { historyName } from '../../src/sql/measure';
import { containsText, orderBy } from '../../src/sql/tables';

const columns = (names: string) => names.split(' ').map((name) => ({ name, type: 'TEXT' }));

test('a status column is pushed only if it precedes the added columns', () => {
  const own = (names: string) => ownColumns(columns(names)).map(({ name }) => name);
  assert.deepEqual(own('key node_type node_id status collected_at received_at revision'), ['key']);
  assert.deepEqual(own('key status node_type node_id collected_at revision node_status'), ['key', 'status']);
  assert.deepEqual(own('cpu node_type id node_id status collected_at received_at revision'), ['cpu', 'id']);
});

test("a pushed column is never taken for the node's status", () => {
  const row = { status: 'first', node_status: 'second' };
  assert.equal(nodeStatus(row, columns('node_status')), 'first');
  assert.equal(nodeStatus(row, columns('status')), 'second');
  assert.equal(nodeStatus(row, columns('status node_status')), 'unknown');
});

test('a table with a problem is never up, even if it was never stored', () => {
  const node = { node_type: 'web', node_id: 'a' };
  const stored = Object.entries({ fine: 'up', rejected: 'up', hung: 'stale', audit_log: 'removed' }).map(
    ([table_name, status]) => ({ ...node, table_name, status }),
  );
  const problems = ['rejected', 'hung', 'absent', null].map((table_name) => ({ ...node, table_name, message: 'why' }));
  assert.deepEqual(
    withProblems(stored, problems).map((row) => [row.table_name, stateOf(row), isOutdated(row), row.problem]),
    [
      ['fine', 'up', false, undefined],
      ['rejected', 'failing', true, 'why'],
      ['hung', 'stale', true, 'why'],
      ['audit_log', 'removed', false, undefined],
      ['absent', 'failing', true, 'why'],
    ],
  );
});

test('a table is up only if it is up on every node', () => {
  const state = (nodes?: string, stale_nodes?: string, problem?: string) =>
    summaryState({ table_name: 't', nodes, stale_nodes, problem });
  assert.deepEqual(
    [state('2', '0'), state('20000', '1'), state('2', '2'), state('2', '0', 'why'), state('0', '0')],
    ['up', '1 of 20,000 stale', 'stale', 'failing', 'unused'],
  );
  assert.equal(state(undefined, undefined, 'why'), 'failing');
});

test('names are quoted, and the filter is a literal that skips BLOBs', () => {
  const all = [...columns('key'), { name: 'order', type: 'BIGINT UNSIGNED' }, { name: 'data', type: 'BLOB' }];
  assert.equal(
    containsText(all, "100%'", false).text,
    "INSTR(LOWER(CONCAT_WS(' ', '', `key`, `order`)), LOWER('100%''')) > 0",
  );
  assert.equal(containsText(all, '', true).text, 'TRUE');
  assert.equal(orderBy(['order', 'key'], -1).text, 'ORDER BY `order` DESC, `key` DESC');
  assert.equal(orderBy([], 1).text, '');
});

test('a column that history also adds gets the first free name', () => {
  const all = columns('value sample_id sample_id_ sampled_at');
  assert.deepEqual(
    all.map(({ name }) => historyName(name, all, false)),
    ['value', 'sample_id__', 'sample_id_', 'sampled_at_'],
  );
  assert.deepEqual(
    [false, true].map((isRate) => historyName('bucket', all, isRate)),
    ['bucket', 'bucket_'],
  );
});

const HTTP = [...columns('route'), ...['code', 'active', 'requests'].map((name) => ({ name, type: 'BIGINT' }))];
const UNSET = { column: '', by: '', rate: '', key: '' };

const DECLARED: TableOptions = {
  key_columns: 'route,code',
  counter_columns: 'requests',
  keys_from: 'program',
  reserved_for: null,
};
const RESERVED: TableOptions = {
  key_columns: null,
  counter_columns: null,
  keys_from: null,
  reserved_for: 'web,worker',
};

const chosen = (params: Partial<typeof UNSET>, options?: TableOptions, all = HTTP) =>
  choose({ ...UNSET, ...params }, all, rolesOf(all, options));

test("a table's key and counters supply the chart's defaults", () => {
  const key = ['route', 'code'];
  assert.deepEqual(chosen({}, DECLARED), {
    column: 'requests',
    by: key,
    isRate: true,
    key,
    startsAtZero: true,
    labels: key,
  });
  assert.equal(chosen({ column: 'active' }, DECLARED).isRate, false);
  assert.equal(chosen({ rate: 'off' }, DECLARED).isRate, false);
  assert.deepEqual(chosen({ by: 'All' }, DECLARED).by, []);
});

test('the key is guessed only if none is stored, not even an empty one', () => {
  const guess = { key: ['route'], counters: [], source: 'guess' };
  assert.deepEqual([rolesOf(HTTP), rolesOf(HTTP, RESERVED)], [guess, guess]);
  assert.deepEqual(rolesOf(HTTP, { ...DECLARED, key_columns: '' }).key, []);
});

test('a stored key has the columns that exist, whatever their type', () => {
  const all = [...HTTP, { name: 'le', type: 'DOUBLE' }];
  for (const keys_from of ['program', 'statement'] as const) {
    const options = { ...DECLARED, key_columns: 'le,gone,route', counter_columns: 'lost,requests', keys_from };
    const { column, key } = chosen({}, options, all);
    assert.deepEqual([column, key], ['requests', ['le', 'route']]);
  }
});

test("the URL cannot change the key of a program's counter, but that of any other rate", () => {
  const params = { by: 'Type,active', key: 'route' };
  const declared = chosen(params, DECLARED);
  assert.deepEqual([declared.by, declared.key], [['Type'], ['route', 'code']]);
  const named = chosen(params, { ...DECLARED, keys_from: 'statement' });
  assert.deepEqual([named.by, named.key, named.startsAtZero], [['Type', 'active'], ['route', 'active'], false]);
  const gauge = chosen({ column: 'active', rate: 'on', key: 'route', by: 'All' }, DECLARED);
  assert.deepEqual([gauge.key, gauge.startsAtZero], [['route'], false]);
});

test('the key of a rate has the grouped columns, and neither the counter nor unknown ones', () => {
  const { by, key } = chosen({ column: 'requests', by: 'Node,code,gone,requests,code', rate: 'on', key: 'gone' });
  assert.deepEqual(
    [by, key],
    [
      ['Node', 'code'],
      ['route', 'code'],
    ],
  );
});

test('an empty key is described, and an absent one is not', () => {
  assert.deepEqual(describeOptions(RESERVED), [['Reserved for', 'web, worker']]);
  assert.deepEqual(describeOptions({ ...DECLARED, key_columns: '', keys_from: 'statement' }), [
    ['Key', 'None (one row per node)'],
    ['Counters', 'requests'],
    ['Declared by', 'ALTER TABLE'],
  ]);
});

test('a bucket has one time, and no value for an absent series', () => {
  const buckets = byBucket([
    { bucket: '0', time: '2026-01-01 00:01:00', series: 'a', value: 1 },
    { bucket: '0', time: '2026-01-01 00:02:00', series: 'b', value: 2 },
    { bucket: '1', time: '2026-01-01 00:04:00', series: null, value: null },
  ]);
  assert.deepEqual(
    buckets.map(({ time, values }) => [time, values.get('a')]),
    [
      ['2026-01-01 00:02:00', 1],
      ['2026-01-01 00:04:00', undefined],
    ],
  );
});
