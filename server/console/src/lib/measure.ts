// What a table's chart shows: the choices in the URL, completed from the table's key and counters.

import { isNumeric, isText, type ResultColumn } from '../api/query';
import { splitNames, type TableOptions } from './tables';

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
  source: 'program' | 'statement' | 'guess';
}

/** The table's stored key and counters, or else a guess. Omits the stored columns that the table lacks. */
export function rolesOf(columns: ResultColumn[], options?: TableOptions): Roles {
  if (!options?.keys_from) {
    const key = columns.filter((column) => isText(column) || column.type === 'BOOLEAN').map(({ name }) => name);
    return { key, counters: [], source: 'guess' };
  }
  const existing = (names: string | null) =>
    splitNames(names).filter((own) => columns.some(({ name }) => name === own));
  return { key: existing(options.key_columns), counters: existing(options.counter_columns), source: options.keys_from };
}

export interface Choice {
  column: string;
  /** The columns that name the series. Without any, there is one for all rows. */
  by: string[];
  isRate: boolean;
  /** Pairs the rows of two samples for a rate. */
  key: string[];
  /** Whether this is the rate of a program's counter, which starts at zero with each process and each key. */
  startsAtZero: boolean;
  /** The columns that the user can add to the groups or the key. */
  labels: string[];
}

export const formatColumns = (names: string[]) => names.join(',') || NO_COLUMNS;

function parseColumns(param: string, offered: string[], initial: string[]): string[] {
  if (param === NO_COLUMNS) return [];
  const known = (names: string[]) => [...new Set(names)].filter((name) => offered.includes(name));
  const chosen = known(param.split(','));
  return chosen.length > 0 ? chosen : known(initial);
}

/** The columns that can identify or group the values of `column`. */
function labelColumns(columns: ResultColumn[], column: string, roles: Roles): string[] {
  const isLabel = ({ name, type }: ResultColumn) =>
    roles.key.includes(name) || !(roles.counters.includes(name) || ['DOUBLE', 'BLOB'].includes(type));
  return columns.filter((own) => own.name !== column && isLabel(own)).map(({ name }) => name);
}

/** Parameters that are empty or name no column select the defaults. */
export function choose(
  params: Record<'column' | 'by' | 'rate' | 'key', string>,
  columns: ResultColumn[],
  roles: Roles,
): Choice {
  const numbers = columns.filter(isNumeric).map(({ name }) => name);
  const candidates = [params.column, ...roles.counters, ...numbers.filter((name) => !roles.key.includes(name))];
  const column = candidates.find((name) => numbers.includes(name)) ?? numbers[0] ?? '';
  const isCounter = roles.counters.includes(column);
  const isRate = ['on', 'off'].includes(params.rate) ? params.rate === 'on' : isCounter;
  const startsAtZero = isRate && isCounter && roles.source === 'program';
  // The server follows a program's counters across restarts only under the declared key.
  const labels = startsAtZero ? roles.key : labelColumns(columns, column, roles);
  const groups = roles.source === 'guess' ? roles.key.slice(0, 1) : roles.key;
  const by = parseColumns(params.by, [BY_TYPE, BY_NODE, ...labels], groups);
  const key = startsAtZero ? roles.key : parseColumns(params.key, labels, roles.key);
  return {
    column,
    by,
    isRate,
    // `rates` returns no other columns than those of the key.
    key: [...new Set([...key, ...by.filter((name) => labels.includes(name))])],
    startsAtZero,
    labels,
  };
}
