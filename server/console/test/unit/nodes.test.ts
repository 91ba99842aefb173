// What a node's page shows.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { labelList } from '../../src/state/nodes';

test('internal labels are hidden', () => {
  assert.deepEqual(labelList('{"unum.push_keys":"0 f6","unumber":"1","zone":"unum.a"}'), ['unumber=1', 'zone=unum.a']);
});
