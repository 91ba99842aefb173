// Builds SQL. Every value passes through `quote`, so the text that a panel shows is exactly the text that ran.

/** Why a query cannot run. */
export type Obstacle = { kind: 'loading' } | { kind: 'unavailable'; message: string };

/** A pushed table that a query reads: at present, in any samples, or in the sample with this ID. */
export interface TableUse {
  table: string;
  at: 'present' | 'history' | number;
  /** Whether the query needs the columns of `statements_summary` that only databases push. */
  needsDatabase?: boolean;
}

/** A statement or a part of one. */
export interface Sql {
  readonly text: string;
  /** The text without the sample IDs that advance in live mode. A panel keeps its rows while this stays the same. */
  readonly identity: string;
  /** A query that reads samples and no current table always returns the same rows, so it needs no polling. */
  readonly readsSamples?: boolean;
  readonly readsCurrent?: boolean;
  readonly obstacle?: Obstacle;
  /** The query is not sent while one of these tables does not exist. */
  readonly uses?: readonly TableUse[];
}

const ESCAPES: Record<string, string> = { "'": "''", '\\': '\\\\', '\0': '\\0', '\r': '\\r', '\n': '\\n' };

/** Returns a SQL literal. */
export function quote(value: string | number): string {
  if (typeof value === 'string') return `'${value.replace(/['\\\0\r\n]/g, (match) => ESCAPES[match] ?? match)}'`;
  if (!Number.isFinite(value)) throw new RangeError(`${value} is not a valid SQL number`);
  return value < 0 ? `(${value})` : String(value);
}

const fragment = (text: string): Sql => ({ text, identity: text });

/** A template tag that quotes strings and numbers, and inserts other fragments unchanged. */
export function sql(strings: TemplateStringsArray, ...values: (Sql | string | number)[]): Sql {
  const parts = values.map((value) => (typeof value === 'object' ? value : fragment(quote(value))));
  const join = (field: 'text' | 'identity') => strings.map((text, i) => text + (parts[i]?.[field] ?? '')).join('');
  return {
    text: join('text').trim(),
    identity: join('identity'),
    readsSamples: parts.some((part) => part.readsSamples),
    readsCurrent: parts.some((part) => part.readsCurrent),
    obstacle: parts.find((part) => part.obstacle)?.obstacle,
    uses: parts.flatMap((part) => part.uses ?? []),
  };
}

/** Comma-separated literals. */
export const list = (values: string[]) => fragment(values.map(quote).join(', '));

/** Separates at least one fragment by commas. */
export const joined = (parts: Sql[]) => parts.reduce((all, part) => sql`${all}, ${part}`);

export const unionAll = ([first = sql``, ...rest]: Sql[]) =>
  rest.reduce((all, part) => sql`${all}\nUNION ALL ${part}`, first);

/** Marks a part that changes as a live range advances, so that a panel keeps its rows meanwhile. */
export const transient = (part: Sql): Sql => ({ ...part, identity: '' });

/** Keeps a query from running. */
export const suspended = (query: Sql): Sql => ({ ...query, obstacle: { kind: 'loading' } });

export const onlyIf = (isWanted: boolean, query: Sql) => (isWanted ? query : suspended(query));

export const identifier = (name: string) => fragment(`\`${name.replaceAll('`', '``')}\``);

/** An unsigned integer that may exceed 2^53, such as a session ID. */
export function integer(digits: string): Sql {
  if (!/^\d+$/.test(digits)) throw new RangeError(`${digits} is not a valid ID`);
  return fragment(digits);
}
