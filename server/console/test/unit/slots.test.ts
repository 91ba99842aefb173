import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { slots } from '../../src/lib/slots';

test('tasks beyond the limit wait in order, and a failed one frees its slot', async () => {
  const inSlot = slots(2);
  const started: number[] = [];
  const failures: ((error: Error) => void)[] = [];
  const tasks = [0, 1, 2, 3].map((id) =>
    inSlot(() => {
      started.push(id);
      return new Promise((_, reject) => failures.push(reject));
    }),
  );
  await setImmediate();
  assert.deepEqual(started, [0, 1]);

  failures[1]?.(new Error('timeout'));
  await assert.rejects(tasks[1] ?? Promise.resolve(), /timeout/);
  await setImmediate();
  assert.deepEqual(started, [0, 1, 2]);
});
