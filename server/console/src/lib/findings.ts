// Lists a problem once if both an incident and a threshold rule report it.

import { groupBy } from './group';

/** The rule whose findings have a kind of symptom in `item`, the symptom in `value` and the cause in `reference`. */
export const INCIDENT_RULE = 'incident';

/** Built-in rules, and the kind of incident that reports the same problem. */
const INCIDENT_KINDS = new Map([
  ['lock_wait', 'lock_waits'],
  ['connections_near_limit', 'connections'],
  ['replication_lag', 'replication'],
]);

export interface Foldable {
  rule: string;
  severity: string;
  state: string;
  node_type: string | null;
  node_id: string | null;
  item: string | null;
  acknowledged_at: string | null;
}

export type Folded<T> = T & { related?: T[] };

/** A finding keeps its own row if the incident's row would understate it. */
const covers = (incident: Foldable, finding: Foldable) =>
  incident.item === INCIDENT_KINDS.get(finding.rule) &&
  incident.node_type === finding.node_type &&
  incident.node_id === finding.node_id &&
  incident.severity === finding.severity &&
  finding.state === 'firing' &&
  (incident.acknowledged_at === null || finding.acknowledged_at !== null);

/** Moves findings into `related` of the firing incident that covers them. Keeps the order. */
export function foldIntoIncidents<T extends Foldable>(findings: T[]): Folded<T>[] {
  const incidents = findings.filter(({ rule, state }) => rule === INCIDENT_RULE && state === 'firing');
  const byIncident = groupBy(findings, (finding) => incidents.find((incident) => covers(incident, finding)));
  return (byIncident.get(undefined) ?? []).map((finding) => ({ ...finding, related: byIncident.get(finding) ?? [] }));
}
