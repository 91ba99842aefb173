import assert from 'node:assert/strict';
import { test } from 'node:test';
import { abridged, blockingTree } from '../../src/lib/blocking';
import { seeded } from '../random';

const wait = (waiting: number, blocking: number | null, node_id = 'a') => ({
  node_type: 'mysql',
  node_id,
  waiting_id: String(waiting),
  blocking_id: blocking === null ? null : String(blocking),
});

const outline = (...waits: ReturnType<typeof wait>[]) =>
  blockingTree(waits).map((row) => '-'.repeat(row.depth) + (row.id ?? '?'));

test('waiters follow their blockers', () => {
  assert.deepEqual(outline(wait(3, 2), wait(2, 1), wait(4, 1)), ['1', '-2', '--3', '-4']);
  assert.deepEqual(outline(wait(2, 1, 'a'), wait(1, 2, 'b')), ['1', '-2', '2', '-1'], 'nodes are separate');
  assert.deepEqual(outline(wait(1, 2), wait(2, 1)), ['1', '-2'], 'a deadlock');
  assert.deepEqual(outline(wait(1, null)), ['?', '-1']);
});

test('the head of a queue blocks everybody behind it', () => {
  assert.deepEqual(
    blockingTree([wait(2, 1), wait(3, 2), wait(4, 2), wait(4, 3)]).map((row) => row.blocks),
    [3, 2, 1, 0],
  );
});

test('every session of any graph is listed once, with its own row', () => {
  const below = seeded(4);
  for (let i = 0; i < 1000; i++) {
    const waits = Array.from({ length: below(12) }, () => wait(below(8), below(8)));
    const sessions = new Set(waits.flatMap((each) => [each.waiting_id, each.blocking_id]));
    const tree = blockingTree(waits);
    assert.deepEqual(tree.map((row) => row.id).sort(), [...sessions].sort());
    for (const row of tree) assert.equal(row.isWaiting ? row.wait.waiting_id : row.wait.blocking_id, row.id);
  }
});

const linked = (waiting: number, blocking: number | null, head: number | null, waiters: number | null) => ({
  ...wait(waiting, blocking),
  head_id: head?.toString() ?? null,
  head_waiters: waiters?.toString() ?? null,
  is_truncated: false,
});

test('a head counts the waiters that have no row', () => {
  const [head] = blockingTree([linked(2, 1, 1, 5000)], true);
  assert.deepEqual([head?.blocks, head?.unlisted, head?.doubt], [5000, 4999, undefined]);
});

test('a whole tree is in doubt unless its root is known to be the cause', () => {
  const doubts = (...args: Parameters<typeof blockingTree>) => blockingTree(...args).map((row) => row.doubt);
  assert.deepEqual(doubts([{ ...linked(2, 1, 1, 1), is_truncated: true }]), ['truncated', 'truncated']);
  assert.deepEqual(doubts([linked(3, 2, 1, 2)]), ['truncated', 'truncated'], "the blocker's own wait is missing");
  assert.deepEqual(doubts([linked(2, null, null, null)]), ['unknown blocker', 'unknown blocker']);
  assert.deepEqual(doubts([linked(1, 2, null, null), linked(2, 1, null, null)]), [undefined, undefined], 'a deadlock');
  assert.deepEqual(doubts([wait(2, 1)]), [undefined, undefined], 'a sample without these columns');
  assert.deepEqual(doubts([wait(2, 1)], true), ['truncated', 'truncated']);
});

test('500 waiters hide neither the ALTER that they wait for nor another holder', () => {
  const queue = Array.from({ length: 500 }, (_, i) => linked(100 + i, 3, 1, 502));
  const rows = abridged(blockingTree([linked(8, 7, 7, 1), linked(2, 1, 1, 502), ...queue, linked(3, 1, 1, 502)]), 3);
  assert.deepEqual(
    rows.map((row) => `${row.id} ${row.blocks} ${row.omitted}`),
    ['1 502 0', '3 500 0', '100 0 500', '7 1 0', '8 0 0'],
  );
});
