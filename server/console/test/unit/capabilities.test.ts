import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { allowCommand, nodesWithout, shellWord } from '../../src/lib/capabilities';

const source = (node_id: string, capabilities?: string | null, kind = 'mysql') => ({
  node_type: 'db',
  node_id,
  kind,
  capabilities,
});

test('only a node that reports its capabilities can lack one', () => {
  const sources = [source('none', ''), source('some', 'kill, logs'), source('unknown', null), source('sampled')];
  assert.deepEqual([...nodesWithout(sources, 'kill').keys()], ['db/none']);
  assert.deepEqual([...nodesWithout(sources, 'plans').keys()], ['db/none', 'db/some']);
  assert.equal(nodesWithout([source('a', 'kill'), source('a', '')], 'kill').size, 0, 'one source is enough');
  assert.equal(nodesWithout([source('a', '', 'redis')], 'plans').size, 0, 'Redis has no plans');
});

test('a command names the usual administrator if it has grants', () => {
  assert.equal(allowCommand(source('a', '', 'postgres'), ['kill']), 'unum database allow db/a kill --admin postgres');
  assert.equal(allowCommand(source('a b'), ['logs']), "unum database allow 'db/a b' logs");
  const dashed = { ...source('a', '', 'constructor'), node_type: '-x' };
  assert.equal(allowCommand(dashed, ['kill']), 'unum database allow --admin USER -- -x/a kill');
});

test('a shell reads a quoted word unchanged', () => {
  for (const word of ['a/b_1.c-d', "it's", '$HOME `echo a` $(echo b)', '"\\; *', 'a\n', '~', ''])
    assert.equal(execFileSync('sh', ['-c', `printf %s ${shellWord(word)}`], { encoding: 'utf8' }), word);
});
