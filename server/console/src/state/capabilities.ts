// The selected nodes whose agents do not allow a capability now.

import { isDenied, isMissingData } from '../api/query';
import { nodesWithout, type Capability, type DatabaseSource } from '../lib/capabilities';
import { withoutCode } from '../lib/warnings';
import { nodeCondition, rowsOf } from '../sql/nodes';
import { clusterTable } from '../sql/pushed';
import { onlyIf, sql } from '../sql/template';
import { NODES_MAX } from './nodes';
import { useWarnings } from './notes';
import { isSettled, useQuery } from './useQuery';

export interface Lacking {
  capability: Capability;
  isLoading: boolean;
  /** By node name. Nodes whose capabilities are unknown are not listed. */
  nodes: Map<string, DatabaseSource>;
}

/** Runs no query unless `isNeeded`. */
export function useLacking(capability: Capability, nodes: string, isNeeded = true): Lacking {
  const sources = useQuery<DatabaseSource>(
    onlyIf(
      isNeeded,
      sql`SELECT node_type, node_id, kind, capabilities FROM ${clusterTable('sources', rowsOf(nodes))}
WHERE ${nodeCondition(nodes)} AND kind IN ('mysql', 'postgres', 'redis') LIMIT ${NODES_MAX}`,
    ),
    { pollMs: 10_000 },
  );
  const { error } = sources;
  const hasFailed = error && !isMissingData(error) && !isDenied(error);
  useWarnings(hasFailed ? [withoutCode(`Cannot read what the agents allow: ${error.message}`)] : []);
  return {
    capability,
    isLoading: !isSettled(sources),
    nodes: nodesWithout(sources.answer?.rows ?? [], capability),
  };
}
