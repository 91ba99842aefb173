// The tables of a node type whose counters have roles.

import { isMissingData } from '../api/query';
import { clusterTable } from '../sql/pushed';
import { onlyIf, sql } from '../sql/template';
import { useQuery, type QueryState } from './useQuery';

const TABLES_MAX = 20;

export interface Roles {
  table_name: string;
  requests_column: string;
  failures_column: string | null;
  seconds_column: string | null;
}

/** `tables` is undefined until it is known. If versions disagree on a table's roles, the newest process decides. */
export function useRoles(type: string, isNeeded = true): { query: QueryState<unknown>; tables?: Roles[] } {
  const declarations = clusterTable('table_declarations', 'lastKnown');
  // The columns of the roles exist only once some program has pushed them.
  const schema = useQuery(onlyIf(isNeeded, sql`SELECT * FROM ${declarations} LIMIT 0`));
  const hasRoles = schema.answer?.columns.some(({ name }) => name === 'requests_column') ?? false;
  const roles = useQuery<Roles>(
    onlyIf(
      hasRoles,
      sql`
SELECT table_name, requests_column, failures_column, seconds_column FROM (
  SELECT d.*, ROW_NUMBER() OVER (PARTITION BY d.table_name ORDER BY n.epoch DESC) AS place
  FROM ${declarations} d JOIN nodes n ON n.node_type = d.node_type AND n.id = d.node_id
  WHERE d.node_type = ${type} AND d.requests_column IS NOT NULL
) ranked WHERE place = 1 ORDER BY table_name LIMIT ${TABLES_MAX}`,
    ),
  );
  if (hasRoles) return { query: roles, tables: roles.answer?.rows };

  const isKnown = schema.error ? isMissingData(schema.error) : schema.answer !== undefined;
  return { query: schema, tables: isKnown ? [] : undefined };
}
