// The nodes that a page is about, with the events that its charts mark and the data that their sources lack.

import { createContext, type ComponentChildren } from 'preact';
import { useContext, useMemo } from 'preact/hooks';
import { isMissingData } from '../api/query';
import { parseTime } from '../lib/format';
import { withoutCode } from '../lib/warnings';
import { nodeCondition, nodeName, REPLICA_TYPE, type NodeKey } from '../sql/nodes';
import { list, sql, type Sql } from '../sql/template';
import { CHANGES_MAX, simultaneous, useSettingChanges } from './changes';
import { useWarnings } from './notes';
import { useRemedies, type Remedy } from './remedies';
import { useSampleRange } from './sampleRange';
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

/** An event from RECORD EVENT belongs to a replica, and concerns its target, which is a node or a type, or all nodes. */
export const nodeOfEvent = (event: DatabaseEvent) =>
  event.node_type === REPLICA_TYPE ? event.target : nodeName(event);

export function useEvents(nodes: string, condition: Sql = sql`TRUE`) {
  const names = nodes.split(',');
  const targets = list([...new Set([...names, ...names.map((name) => name.replace(/\/.*/, ''))])]);
  const concerns = sql`(${nodeCondition(nodes)} OR node_type = ${REPLICA_TYPE}
  AND (target IS NULL OR target IN (${targets}) OR SUBSTRING_INDEX(target, '/', 1) IN (${list(names)})))`;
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
