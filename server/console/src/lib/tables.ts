// The columns and the freshness of pushed tables.

import type { AnyRow, ResultColumn } from '../api/query';
import { nodeName, type NodeKey } from '../sql/nodes';
import { formatNumber } from './format';
import { groupBy } from './group';

/** The columns of `cluster_T` that its nodes pushed. The added ones, such as `status` or `node_status`, follow them. */
export function ownColumns(columns: ResultColumn[]): ResultColumn[] {
  const end = columns.findIndex(({ name }) => name === 'node_id');
  return columns.filter(({ name }, index) => index < end && name !== 'node_type');
}

/** The status of the node that pushed a row of `cluster_T`. Pushed columns take precedence over both of its names. */
export function nodeStatus(row: AnyRow, pushed: ResultColumn[]): string {
  const added = ['status', 'node_status'].find((name) => !pushed.some((column) => column.name === name));
  return String((added && row[added]) ?? 'unknown');
}

/** A row of `cluster_agents`. */
export interface Problem extends NodeKey {
  table_name: string | null;
  message: string;
}

/** One node's part of one table. It has only a problem if the node has never pushed the table successfully. */
export interface NodeTable extends NodeKey {
  table_name: string;
  kind?: string;
  status?: string;
  row_count?: string;
  received_at?: string;
  problem?: string;
}

export function withProblems(stored: NodeTable[], problems: Problem[]): NodeTable[] {
  const keyOf = (row: NodeTable) => `${nodeName(row)}/${row.table_name}`;
  const all = new Map(stored.map((row) => [keyOf(row), row]));
  for (const { node_type, node_id, table_name, message } of problems) {
    if (table_name === null) continue;
    const failed = { node_type, node_id, table_name };
    const known = all.get(keyOf(failed));
    all.set(keyOf(failed), { ...failed, ...known, problem: known?.problem ? `${known.problem}; ${message}` : message });
  }
  return [...all.values()];
}

/** A rejected push leaves the old rows with the status `up`, which overstates their freshness. */
export const stateOf = ({ status = 'up', problem }: NodeTable) =>
  status === 'up' && problem !== undefined ? 'failing' : status;

/** The audit entries of a removed replica are final, not outdated. */
export const isOutdated = (row: NodeTable) => !['up', 'removed'].includes(stateOf(row));

/** One table on all nodes. It has only a problem if no node has pushed it successfully. */
export interface TableSummary {
  table_name: string;
  kind?: string;
  nodes?: string;
  stale_nodes?: string;
  row_count?: string;
  oldest_received_at?: string | null;
  newest_received_at?: string | null;
  /** The number of nodes that report a problem, and one of their messages. */
  failing_nodes?: string;
  problem?: string;
}

export function summaryState({ nodes, stale_nodes: stale = '0', problem }: TableSummary): string {
  if (stale !== '0') return stale === nodes ? 'stale' : `${formatNumber(stale)} of ${formatNumber(nodes)} stale`;
  if (problem !== undefined) return 'failing';
  return nodes === '0' ? 'unused' : 'up';
}

/** Lists the tables of programs before those that Unum defines. */
export const customFirst = <Row extends { table_name: string; kind?: string }>(rows: Row[]) =>
  rows.toSorted(
    (a, b) => Number(a.kind === 'built-in') - Number(b.kind === 'built-in') || a.table_name.localeCompare(b.table_name),
  );

/** A row of `information_schema.table_options`. The first three are NULL if the table is only reserved. */
export interface TableOptions {
  key_columns: string | null;
  counter_columns: string | null;
  keys_from: 'program' | 'statement' | null;
  reserved_for: string | null;
}

export const splitNames = (names: string | null) => (names ? names.split(',') : []);

/** The facts that a table's page lists, by their labels. */
export function describeOptions(options: TableOptions): [string, string][] {
  const listed = (names: string | null) => splitNames(names).join(', ');
  const facts: [string, string][] = [];
  if (options.keys_from !== null) {
    facts.push(
      ['Key', listed(options.key_columns) || 'None (one row per node)'],
      ['Counters', listed(options.counter_columns) || 'None'],
      ['Declared by', options.keys_from === 'program' ? 'A program' : 'ALTER TABLE'],
    );
  }
  if (options.reserved_for) facts.push(['Reserved for', listed(options.reserved_for)]);
  return facts;
}

export interface SeriesRow {
  bucket: string;
  time: string;
  /** NULL if the table had none of the charted rows. */
  series: string | null;
  value: number | null;
}

export interface SeriesBucket {
  time: string;
  values: Map<string | null, number | null>;
  /** The series whose values lack some counts. */
  incomplete: Set<string>;
}

/** Returns one row per bucket, so that a line breaks where its series is absent. */
export function byBucket(rows: SeriesRow[]): SeriesBucket[] {
  return [...groupBy(rows, (row) => row.bucket).values()].map((own) => ({
    time: own.reduce((latest, { time }) => (time > latest ? time : latest), ''),
    values: new Map(own.map((row) => [row.series, row.value])),
    incomplete: new Set(),
  }));
}
