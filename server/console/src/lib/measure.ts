// What a table's chart shows: the choices in the URL, completed from the table's key and counters.

import { isNumeric, isText, type ResultColumn } from '../api/query';

/** Groups that are no pushed columns. No column has these names, because theirs are in lower case. */
export const BY_NODE = 'Node';
export const BY_TYPE = 'Type';

/** An empty list of columns in the URL, where the empty string selects the default. */
const NO_COLUMNS = 'All';

/** What a table's columns mean. */
export interface Roles {
  /** The columns that identify a row on its node. */
  key: string[];
  counters: string[];
}

/** The roles of a table that declares none. */
export const guessRoles = (columns: ResultColumn[]): Roles => ({
  key: columns.filter((column) => isText(column) || column.type === 'BOOLEAN').map(({ name }) => name),
  counters: [],
});

export interface Choice {
  column: string;
  /** The columns that name the series. Without any, there is one for all rows. */
  by: string[];
  isRate: boolean;
  /** Pairs the rows of two samples for a rate. */
  key: string[];
}

export const formatColumns = (names: string[]) => names.join(',') || NO_COLUMNS;

function parseColumns(param: string, offered: string[], initial: string[]): string[] {
  if (param === NO_COLUMNS) return [];
  const known = (names: string[]) => [...new Set(names)].filter((name) => offered.includes(name));
  const chosen = known(param.split(','));
  return chosen.length > 0 ? chosen : known(initial);
}

/** The columns that can identify or group the values of `column`. */
export const labelColumns = (columns: ResultColumn[], column: string) =>
  columns.filter(({ name, type }) => name !== column && !['DOUBLE', 'BLOB'].includes(type)).map(({ name }) => name);

/** Parameters that are empty or name no column select the defaults. */
export function choose(
  params: Record<'column' | 'by' | 'rate' | 'key', string>,
  columns: ResultColumn[],
  roles: Roles,
): Choice {
  const numbers = columns.filter(isNumeric).map(({ name }) => name);
  const candidates = [params.column, ...roles.counters, ...numbers.filter((name) => !roles.key.includes(name))];
  const column = candidates.find((name) => numbers.includes(name)) ?? numbers[0] ?? '';
  const labels = labelColumns(columns, column);
  const by = parseColumns(params.by, [BY_TYPE, BY_NODE, ...labels], roles.key.slice(0, 1));
  const key = parseColumns(params.key, labels, roles.key);
  return {
    column,
    by,
    isRate: ['on', 'off'].includes(params.rate) ? params.rate === 'on' : roles.counters.includes(column),
    // `rates` returns no other columns than those of the key.
    key: [...new Set([...key, ...by.filter((name) => labels.includes(name))])],
  };
}
