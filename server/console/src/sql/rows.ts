// Statements that write one row of an operator table.

import type { AnyRow, Value } from '../api/query';
import { identifier, quote } from './template';

/** A row of `information_schema.columns`. */
export interface OperatorColumn {
  name: string;
  /** Such as `bigint unsigned` or `varchar(64)`. */
  type: string;
  is_key: '0' | '1';
  is_nullable: '0' | '1';
  default_value: string | null;
  comment: string;
}

/** The text of some columns of a row. */
export type Cells = Map<OperatorColumn['name'], string | null>;

export function kindOf({ type }: OperatorColumn): 'boolean' | 'integer' | 'double' | 'bytes' | 'time' | 'text' {
  if (type === 'tinyint(1)') return 'boolean';
  if (/^\w*int\b/.test(type)) return 'integer';
  if (type === 'double') return 'double';
  if (/^(varbinary|blob)/.test(type)) return 'bytes';
  return /^(datetime|timestamp)/.test(type) ? 'time' : 'text';
}

export const textOf = (value: Value | undefined) => (value == null ? null : String(value));

export const isHex = (text: string) => /^([\da-f]{2})*$/i.test(text);

/** Text that is no value of the column's type stays a string, which the server refuses with the cause. */
function literal(column: OperatorColumn, text: string | null): string {
  if (text === null) return 'NULL';
  const kind = kindOf(column);
  if (kind === 'boolean' && ['true', 'false'].includes(text)) return text.toUpperCase();
  if (kind === 'integer' && /^-?\d+$/.test(text)) return text;
  if (kind === 'bytes' && isHex(text)) return `X'${text}'`;
  return quote(text);
}

const nameOf = (column: OperatorColumn) => identifier(column.name).text;

/** Matches the row only while all its columns have these values. */
function isUnchanged(columns: OperatorColumn[], row: AnyRow): string {
  const matches = (column: OperatorColumn) => {
    const text = textOf(row[column.name]);
    return `${nameOf(column)} ${text === null ? 'IS' : '='} ${literal(column, text)}`;
  };
  return columns.map(matches).join('\n  AND ');
}

function assignments(columns: OperatorColumn[], cells: Cells): string {
  const given = columns.filter(({ name }) => cells.has(name));
  return given.map((column) => `${nameOf(column)} = ${literal(column, cells.get(column.name) ?? null)}`).join(', ');
}

export const insertRow = (table: string, columns: OperatorColumn[], cells: Cells) =>
  `INSERT INTO ${identifier(table).text} SET ${assignments(columns, cells)}`;

export const updateRow = (table: string, columns: OperatorColumn[], row: AnyRow, cells: Cells) =>
  `UPDATE ${identifier(table).text} SET ${assignments(columns, cells)}\nWHERE ${isUnchanged(columns, row)}`;

export const deleteRow = (table: string, columns: OperatorColumn[], row: AnyRow) =>
  `DELETE FROM ${identifier(table).text}\nWHERE ${isUnchanged(columns, row)}`;
