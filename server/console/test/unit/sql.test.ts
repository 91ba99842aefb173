// Quoting and statement classification. The browser tests also check `quote` against the server's parser.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isReadOnly, mayContainSecret, sessionEffect, waitTime } from '../../src/sql/classify';
import { nodeCondition, rowsOf } from '../../src/sql/nodes';
import { identifier, integer, quote, sql } from '../../src/sql/template';
import { awkwardStrings, seeded } from '../random';

test('only nodes that are selected by name show their last rows', () => {
  for (const selection of ['web/a', 'web/a,db/b']) assert.equal(rowsOf(selection), 'lastKnown', selection);
  for (const selection of ['', 'web', 'web,db/b']) assert.equal(rowsOf(selection), 'running', selection);
});

test('values become literals', () => {
  assert.equal(sql`SELECT ${"a'b\\"}, 1-${-2}, ${identifier('x`y')}`.text, "SELECT 'a''b\\\\', 1-(-2), `x``y`");
  assert.equal(nodeCondition("t'/i").text, "node_type = 't''' AND node_id = 'i'");
  assert.equal(integer('18446744073709551615').text, '18446744073709551615');
  for (const bad of ['', '1 OR 1', '-1', '1\n']) assert.throws(() => integer(bad), RangeError);
  assert.throws(() => quote(NaN), RangeError);
});

test('a quoted string is exactly one literal', () => {
  for (const text of awkwardStrings(1, 5000)) assert.match(quote(text), /^'(?:[^'\\]|''|\\.)*'$/s);
});

test('a fragment passes its obstacle and its kind of data to the statement', () => {
  const sample = { ...sql`7`, identity: 'range', readsSamples: true, obstacle: { kind: 'loading' } as const };
  const { text, identity, readsSamples, readsCurrent, obstacle } = sql`a ${sql`b ${sample}`}`;
  assert.deepEqual(
    [text, identity, readsSamples, readsCurrent, obstacle],
    ['a b 7', 'a b range', true, false, sample.obstacle],
  );
});

test('only queries run without confirmation', () => {
  const reads = [
    'select 1',
    ' (SELECT 1)',
    '-- a\n/* b\n */ # c\nWITH t AS (SELECT 1) SELECT * FROM t',
    'SHOW TABLES',
    'desc nodes',
  ];
  const others = [
    '',
    'KILL 1',
    'selection',
    '/*! KILL 1 */ SELECT 1',
    '/* /* */ SELECT */ KILL 1',
    '--\nKILL 1\nSELECT',
    '-- a\rKILL 1\nSELECT',
  ];
  for (const statement of reads) assert.equal(isReadOnly(statement), true, statement);
  for (const statement of others) assert.equal(isReadOnly(statement), false, statement);
});

test('comments neither hide a change nor a query', () => {
  const below = seeded(2);
  const fillers = [' ', '\n', '--\n', '-- SELECT\n', '# SELECT */\n', '/* SELECT */', '/*\nSELECT -- */', '/**/'];
  const filler = () => Array.from({ length: below(6) }, () => fillers[below(fillers.length)]).join('');
  for (let i = 0; i < 2000; i++) {
    const [before, after] = [filler(), filler()];
    assert.equal(isReadOnly(`${before}KILL 1${after}\nSELECT 1`), false, before + after);
    assert.equal(isReadOnly(`${before}SELECT 1${after}`), true, before);
  }
});

test('statements that need a session are recognized', () => {
  const expected = {
    begin: [
      'BEGIN',
      'begin; UPDATE cluster_config SET value = 1; ROLLBACK',
      '-- a\nSTART /* b */ TRANSACTION READ ONLY',
      'SET autocommit = 0',
      "SET a = 1, @@session.autocommit := 'OFF'",
      'SET SESSION TRANSACTION READ ONLY',
      'SAVEPOINT a',
    ],
    end: ['ROLLBACK', 'rollback work;', 'COMMIT'],
    setting: ['USE history', 'SET ROLE NONE', 'SET @a = 1', 'SET autocommit = 1', 'SET config_x = 1'],
  };
  for (const [effect, statements] of Object.entries(expected)) {
    for (const statement of statements) assert.equal(sessionEffect(statement), effect, statement);
  }
  const others = [
    'SET CONFIG mysql autocommit = 0',
    'set /* a */\n  config mysql a = 1',
    'ROLLBACK  CHANGE 7',
    'SET GLOBAL autocommit = 0',
    "SET PASSWORD = 'a'",
    "SELECT 'BEGIN'",
    'UPDATE cluster_config SET value = 1',
  ];
  for (const statement of others) assert.equal(sessionEffect(statement), undefined, statement);
});

test('passwords, tokens and the values of settings count as secrets', () => {
  const secrets = [
    "create user a identified by 'b'",
    "SELECT 1; -- ALTER USER a IDENTIFIED BY 'b'",
    "SET /* a */ CONFIG api innocent = 'b'",
    "UPDATE `cluster_config` SET value = 'b'",
    "SELECT * FROM t WHERE db_password = 'b'",
    "SELECT * FROM cluster_config WHERE `key` = 'jwt.signing_key' AND value = 'b'",
    "SELECT 'postgres://a:b@host/db'",
    "SELECT 'sk_live_0123456789abcdef'",
    "SELECT 'https://hooks.slack.com/services/a/b'",
  ];
  const others = [
    "SELECT value FROM cluster_config WHERE `key` = 'pool_size'",
    "CREATE VIEW v AS SELECT 'https://host:80/a@b', 'disk-usage-of-the-largest-table'",
    "SELECT author FROM t WHERE state = 'passed'",
    'SELECT token FROM t',
  ];
  for (const statement of secrets) assert.equal(mayContainSecret(statement), true, statement);
  for (const statement of others) assert.equal(mayContainSecret(statement), false, statement);
});

test("a change's WAIT is found, and the same word elsewhere is not", () => {
  const times = {
    'SET CONFIG web a = 1 ROLLOUT 1, 100% WAIT': '',
    'set config web a = 1 wait enforce;': '',
    "UPDATE cluster_config SET value = 'x' WHERE `key` = 'a' WAIT 10m -- slow": '10m',
    "RESUME CHANGE 7 WAIT '5s'": '5s',
    "SET CONFIG wait a = 'WAIT'": undefined,
    'SET CONFIG web mode = wait': undefined,
    'SET CONFIG web a = 1 ROLLOUT 1, 100% GUARD `wait` /* WAIT */': undefined,
    'SELECT 1 AS wait': undefined,
  };
  for (const [statement, time] of Object.entries(times)) assert.equal(waitTime(statement), time, statement);
});
