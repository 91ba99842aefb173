// The data that the sources of some nodes cannot provide, and how to enable it.

import { isDenied, isMissingData } from '../api/query';
import { remedies } from '../lib/fallback';
import { withoutCode } from '../lib/warnings';
import { nodeCondition, nodeName, rowsOf, type NodeKey } from '../sql/nodes';
import { onlyIf, sql } from '../sql/template';
import { NODES_MAX } from './nodes';
import { useWarnings } from './notes';
import { useTime } from './time';
import { useQuery } from './useQuery';

export interface Remedy {
  node: string;
  source: string | null;
  table: string;
  text: string;
  /** Whether the source stays ok without the data. */
  isOptional: boolean;
}

interface SourceRow extends NodeKey {
  source: string | null;
  state: string | null;
  message: string | null;
  /** A stored sample can lack this column. */
  unavailable?: string | null;
}

interface ProblemRow extends NodeKey {
  source: string | null;
  table_name: string;
  text: string;
  is_optional: boolean;
}

const PROBLEMS_MAX = 1000;
const OPTIONS = { pollMs: 30_000 };

/** Optional data is listed only for a single node. */
export function useRemedies(nodes: string): Remedy[] {
  const { table } = useTime();
  const isOneNode = nodes.includes('/');
  const { answer } = useQuery<SourceRow>(
    sql`SELECT * FROM ${table('sources', rowsOf(nodes))}
WHERE ${nodeCondition(nodes)} AND ${isOneNode ? sql`TRUE` : sql`state = 'partial'`} LIMIT ${NODES_MAX}`,
    OPTIONS,
  );
  const sources = answer?.rows ?? [];
  const problems = useQuery<ProblemRow>(
    onlyIf(
      sources.length > 0,
      sql`SELECT node_type, node_id, source, table_name, CONCAT_WS('; ', cause, remedy) AS text, is_optional
FROM ${table('source_problems', rowsOf(nodes))}
WHERE ${nodeCondition(nodes)} AND table_name IS NOT NULL AND ${isOneNode ? sql`TRUE` : sql`NOT is_optional`} LIMIT ${PROBLEMS_MAX}`,
    ),
    OPTIONS,
  );
  const { error } = problems;
  const hasFailed = error && !isMissingData(error) && !isDenied(error);
  useWarnings(hasFailed ? [withoutCode(`Cannot read the problems of sources: ${error.message}`)] : []);

  const own = (problems.answer?.rows ?? []).map((row) => ({
    node: nodeName(row),
    source: row.source,
    table: row.table_name,
    text: row.text,
    isOptional: row.is_optional,
  }));
  const known = new Set(own.map(({ node }) => node));
  const fromProse = (row: SourceRow, prose: string | null | undefined, isOptional: boolean) =>
    remedies(prose ?? '').map((remedy) => ({ ...remedy, node: nodeName(row), source: row.source, isOptional }));
  const others = sources
    .filter((row) => !known.has(nodeName(row)))
    .flatMap((row) => [
      ...(row.state === 'failing' ? [] : fromProse(row, row.message, false)),
      ...(isOneNode ? fromProse(row, row.unavailable, true) : []),
    ]);
  return [...own, ...others];
}
