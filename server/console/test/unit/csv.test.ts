import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toCsv } from '../../src/lib/csv';
import { awkwardStrings } from '../random';

test('formulas are escaped in values and names, but numbers are not', () => {
  const columns = [
    { name: '=name', type: 'TEXT' },
    { name: 'n', type: 'BIGINT' },
  ];
  const rows = [
    { '=name': '=1+1', n: '-5' },
    { '=name': ' @SUM(A1)', n: null },
    { '=name': 'a;"b"', n: '18446744073709551615' },
    { '=name': '', n: '0' },
    { '=name': '-5', n: '1' },
  ];
  const expected = [
    `"'=name","n"`,
    `"'=1+1",-5`,
    `"' @SUM(A1)",`,
    `"a;""b""",18446744073709551615`,
    `"",0`,
    `"-5",1`,
    '',
  ];
  assert.equal(toCsv(columns, rows), expected.join('\r\n'));
});

test('any text is one field that does not start a formula', () => {
  for (const text of awkwardStrings(3, 5000)) {
    const csv = toCsv([{ name: 'a', type: 'TEXT' }], [{ a: text }]);
    const field = /^"a"\r\n"((?:[^"]|"")*)"\r\n$/.exec(csv)?.[1]?.replaceAll('""', '"');
    assert.ok(field === text || field === `'${text}`, csv);
    assert.doesNotMatch(field.trimStart(), /^(=|[+\-@].*[()|!])/s);
  }
});

test('a leading sign is escaped only in text that can call a function or a program', () => {
  const field = (text: string) => toCsv([{ name: 'a', type: 'TEXT' }], [{ a: text }]).slice(6, -3);
  for (const text of ['-v', '+49 30 1234', '@ann', '-1', '-', '\tindented', 'f(x)', 'a=b']) {
    assert.equal(field(text), text);
  }
  for (const text of ['=', '=A1', '+SUM(A1)', '-1+cmd|x', '@Sheet!A1', '-a\n(b', '+1)', '\t=1', '＝1']) {
    assert.equal(field(text), `'${text}`);
  }
});
