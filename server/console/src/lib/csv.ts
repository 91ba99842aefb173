// CSV that cannot make a spreadsheet call a function or a program.

import { isNumeric, type AnyRow, type ResultColumn, type Value } from '../api/query';

/**
 * The rule of the server's `csv` format, which leaves values such as `-v` and `+49 30 1234` alone. Spreadsheets skip
 * leading white space and control characters, and some accept the full-width signs.
 */
const FORMULA = /^[\s\p{Cc}]*(?:[=＝]|[+\-@＋－＠].*[()|!])/su;

/** Text is always quoted, so that a semicolon or tab in it cannot start a cell in any locale. */
const textField = (text: string) => `"${FORMULA.test(text) ? "'" : ''}${text.replaceAll('"', '""')}"`;

function field(column: ResultColumn, value: Value | undefined): string {
  if (value == null) return '';
  const isPlain = typeof value === 'boolean' || (isNumeric(column) && Number.isFinite(Number(value)));
  return isPlain ? String(value) : textField(String(value));
}

/** NULL is an empty field, and the empty string is `""`. */
export function toCsv(columns: ResultColumn[], rows: AnyRow[]): string {
  const header = columns.map((column) => textField(column.name));
  const records = rows.map((row) => columns.map((column) => field(column, row[column.name])));
  return [header, ...records].map((fields) => `${fields.join(',')}\r\n`).join('');
}
