// Conditions on `node_type` and `node_id`.

import type { Rows } from './pushed';
import { list, sql, type Sql } from './template';

export interface NodeKey {
  node_type: string;
  node_id: string;
}

/** The node type under which replicas publish their own tables. */
export const REPLICA_TYPE = 'unum';

export const nodeName = (node: NodeKey) => `${node.node_type}/${node.node_id}`;

export const selects = (selection: string, node: string) =>
  selection.split(',').some((part) => part === node || node.startsWith(`${part}/`));

/** A node that is selected by name shows its last rows. A type or the fleet has only those of running nodes. */
export const rowsOf = (selection: string): Rows =>
  selection.split(',').every((part) => part.includes('/')) ? 'lastKnown' : 'running';

/** Selects a comma-separated list of `type` or `type/id`. The empty string selects all nodes except Unum's replicas. */
export function nodeCondition(selection: string): Sql {
  const parts = selection.split(',');
  if (parts.length > 1) {
    return sql`(node_type IN (${list(parts)}) OR CONCAT(node_type, '/', node_id) IN (${list(parts)}))`;
  }
  const [type, id] = selection.split('/');
  if (!type) return sql`node_type <> ${REPLICA_TYPE}`;
  return id ? sql`node_type = ${type} AND node_id = ${id}` : sql`node_type = ${type}`;
}
