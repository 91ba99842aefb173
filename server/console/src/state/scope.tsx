// The nodes that a page is about, with the events that its charts mark and the data that their sources lack.

import { createContext, type ComponentChildren } from 'preact';
import { useContext, useMemo } from 'preact/hooks';
import { isMissingData } from '../api/query';
import { remedies } from '../lib/fallback';
import { parseTime } from '../lib/format';
import { withoutCode } from '../lib/warnings';
import { nodeCondition, nodeName, REPLICA_TYPE, type NodeKey } from '../sql/nodes';
import { list, onlyIf, sql, type Sql } from '../sql/template';
import { CHANGES_MAX, simultaneous, useSettingChanges } from './changes';
import { NODES_MAX } from './nodes';
import { useWarnings } from './notes';
import { useSampleRange } from './sampleRange';
import { useTime } from './time';
import { useLog, type Log } from './useLog';
import { useQuery } from './useQuery';

export interface DatabaseEvent extends NodeKey {
  time: string;
  kind: string | null;
  message: string | null;
  digest: string | null;
  digest_text: string | null;
  target: string | null;
}

const EVENTS: Log<DatabaseEvent> = {
  table: 'database_events',
  key: ['node_type', 'node_id', 'time', 'kind', 'message', 'digest', 'digest_text', 'target'],
  order: 'time',
};

/** An event from RECORD EVENT belongs to a replica, and concerns its target or all nodes. */
export const nodeOfEvent = (event: DatabaseEvent) =>
  event.node_type === REPLICA_TYPE ? event.target : nodeName(event);

export function useEvents(nodes: string, condition: Sql = sql`TRUE`) {
  const names = list(nodes.split(','));
  const concerns = sql`(${nodeCondition(nodes)} OR node_type = ${REPLICA_TYPE}
  AND (target IS NULL OR target IN (${names}) OR SUBSTRING_INDEX(target, '/', 1) IN (${names})))`;
  return useLog(EVENTS, nodes ? sql`${concerns} AND ${condition}` : condition);
}

export interface Marker {
  timeMs: number;
  kind: string;
  text: string;
}

function useMarkers(nodes: string): Marker[] {
  // Deadlocks can be so frequent that they would displace everything else.
  const { query: events, extras } = useEvents(nodes, sql`kind <> 'deadlock'`);
  const changes = useSettingChanges(nodes);
  const isCut = events.answer?.isCut === true || changes.answer?.rows.length === CHANGES_MAX;
  useWarnings(
    [
      ...(isCut ? ['Charts mark only the latest events. Choose a shorter range to see the others.'] : []),
      ...[events, ...extras, changes]
        .flatMap(({ error }) =>
          !error || isMissingData(error) ? [] : `Charts do not mark all events: ${error.message}`,
        )
        .slice(0, 1),
    ].map(withoutCode),
  );
  return useMemo(
    () => [
      ...(events.answer?.rows ?? []).map((row) => ({
        timeMs: parseTime(row.time),
        kind: (row.kind ?? 'event').replaceAll('_', ' '),
        text: `${nodeOfEvent(row) ?? 'all nodes'}: ${row.message ?? ''}`,
      })),
      ...simultaneous(changes.answer?.rows ?? []).map(([row, ...more]) => ({
        timeMs: parseTime(row.changed_at),
        kind: 'change',
        text: `${row.node}: ${row.key} = ${row.new_value ?? 'not set'}${more.length ? ` and ${more.length} more` : ''}`,
      })),
    ],
    [events.answer, changes.answer],
  );
}

/** Data that a working source cannot provide, and how to enable it. */
export interface Remedy {
  node: string;
  table: string;
  text: string;
}

const PROBLEMS_MAX = 1000;

function useRemedies(nodes: string): Remedy[] {
  const { isPast, table } = useTime();
  const isOneNode = nodes.includes('/');
  const options = { pollMs: 30_000 };
  // Older agents have no column `unavailable`.
  const { answer } = useQuery<NodeKey & { message: string | null; unavailable?: string | null }>(
    sql`SELECT * FROM ${table(sql`cluster_sources`)}
WHERE ${nodeCondition(nodes)} AND ${isOneNode ? sql`state <> 'failing'` : sql`state = 'partial'`} LIMIT ${NODES_MAX}`,
    options,
  );
  const sources = answer?.rows ?? [];
  const catalog = useQuery(
    onlyIf(
      !isPast && sources.length > 0,
      sql`SELECT 1 FROM information_schema.tables WHERE table_schema = 'unum' AND table_name = 'cluster_source_problems'`,
    ),
    options,
  );
  const problems = useQuery<NodeKey & { table_name: string; text: string }>(
    onlyIf(
      Boolean(catalog.answer?.rows.length),
      sql`SELECT node_type, node_id, table_name, CONCAT_WS('; ', cause, remedy) AS text FROM cluster_source_problems
WHERE ${nodeCondition(nodes)} AND table_name IS NOT NULL AND ${isOneNode ? sql`TRUE` : sql`NOT is_optional`} LIMIT ${PROBLEMS_MAX}`,
    ),
    options,
  );
  const own = (problems.answer?.rows ?? []).map((row) => ({
    node: nodeName(row),
    table: row.table_name,
    text: row.text,
  }));
  const known = new Set(own.map(({ node }) => node));
  const others = sources
    .filter((row) => !known.has(nodeName(row)))
    .flatMap((row) =>
      [row.message, isOneNode ? row.unavailable : null]
        .flatMap((message) => remedies(message ?? ''))
        .map((remedy) => ({ ...remedy, node: nodeName(row) })),
    );
  return [...own, ...others];
}

/** The times at which gaps in history begin. */
function useGaps(): number[] {
  const { first, last } = useSampleRange();
  const { answer } = useQuery<{ started_at: string }>(sql`
SELECT started_at FROM information_schema.history_gaps WHERE previous_sample_id >= ${first} AND next_sample_id <= ${last}`);
  return (answer?.rows ?? []).map((gap) => parseTime(gap.started_at) + 1);
}

const ScopeContext = createContext({
  nodes: '',
  markers: [] as Marker[],
  remedies: [] as Remedy[],
  gapsMs: [] as number[],
});
export const useScope = () => useContext(ScopeContext);

export function Scope({ nodes, children }: { nodes: string; children: ComponentChildren }) {
  const scope = { nodes, markers: useMarkers(nodes), remedies: useRemedies(nodes), gapsMs: useGaps() };
  return <ScopeContext.Provider value={scope}>{children}</ScopeContext.Provider>;
}
