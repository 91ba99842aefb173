// POST /v1/query.

import { ApiError, request, type Diagnostic } from './http';

const TIMEOUT_MS = 30_000;

/** BIGINT and DECIMAL values arrive as strings, so that IDs beyond 2^53 stay exact. */
export type Numeric = string | number | null;
export type Value = Numeric | boolean;
export type AnyRow = Record<string, Value>;

export interface ResultColumn {
  name: string;
  type: string;
}

export interface Answer<Row = AnyRow> {
  columns: ResultColumn[];
  rows: Row[];
  revision: number;
  replica: number;
  elapsed_us: number;
  /** The number of rows that a write to an operator table has found. */
  matched_rows?: Numeric;
  warnings: string[];
  /** The warnings with their codes. Absent if there are none. */
  diagnostics?: Diagnostic[];
  /** Set by the console if it merged these rows from results that reached their LIMIT. */
  isCut?: boolean;
}

export interface QueryOptions {
  consistency?: 'stale';
  timeoutMs?: number;
  /** Makes it safe to send a change again after its outcome was lost. */
  idempotencyKey?: string;
  signal?: AbortSignal;
}

export async function query<Row = AnyRow>(sql: string, options: QueryOptions = {}): Promise<Answer<Row>> {
  const { consistency, timeoutMs = TIMEOUT_MS, idempotencyKey, signal } = options;
  const body = { sql, bigint: 'string', consistency, timeout_ms: timeoutMs };
  const headers = idempotencyKey ? { 'Idempotency-Key': idempotencyKey } : undefined;
  return JSON.parse(await request('POST', '/v1/query', { body, headers, timeoutMs, signal })) as Answer<Row>;
}

export const isNumeric = (column: ResultColumn) => /^(BIGINT|DOUBLE|DECIMAL)/.test(column.type);
export const isText = (column: ResultColumn) => column.type === 'TEXT';
export const isTime = (column: ResultColumn) => /^(DATE|TIMESTAMP)/.test(column.type);

const UNKNOWN_COLUMN = 1054;
export const UNKNOWN_TABLE = 1146;

/** The error of a query that was not sent, because its table does not exist. */
export const unknownTable = (table: string) => new ApiError(`unknown table ${table}`, 0, UNKNOWN_TABLE);

/** Whether a query failed because no node has pushed its table or column. */
export function isMissingData(error: ApiError): boolean {
  return [UNKNOWN_TABLE, UNKNOWN_COLUMN].includes(error.code);
}

export const isDenied = (error: ApiError) => error.status === 403;

/** Whether a change was started, but failed or outlasted its WAIT. Sending it again cannot help. */
export const isUnsuccessfulChange = (error: ApiError) =>
  ['change_failed', 'change_pending'].includes(error.diagnostic?.code ?? '');
