// Lists a problem once if several findings report it.

import { groupBy } from './group';

/** The rule whose findings have a kind of symptom in `item`, the symptom in `value` and the cause in `reference`. */
export const INCIDENT_RULE = 'incident';

/** Built-in rules that fire for every node of an affected host. */
export const HOST_RULES = [
  'cpu_high',
  'memory_high',
  'disk_nearly_full',
  'disk_full',
  'disk_full_soon',
  'clock_offset',
];

const SEVERITIES = ['info', 'warning', 'critical'];

export const ruleTitle = (name: string) =>
  name.replaceAll('_', ' ').replace(/\b(cpu|id|wal)\b/g, (word) => word.toUpperCase());

export interface Foldable {
  id: string;
  rule: string;
  severity: string;
  state: string;
  node_type: string | null;
  node_id: string | null;
  item: string | null;
  acknowledged_at: string | null;
  /** The open incident that explains this finding. */
  incident_id: string | null;
}

export type Folded<T> = T & {
  /** The findings that this incident explains. */
  related?: T[];
  /** The same finding for other nodes of this host. */
  sameHost?: T[];
};

/** A finding keeps its own row if the incident's row would understate it. */
const covers = (incident: Foldable, finding: Foldable) =>
  incident.state === 'firing' &&
  finding.state === 'firing' &&
  SEVERITIES.indexOf(incident.severity) >= SEVERITIES.indexOf(finding.severity) &&
  (incident.acknowledged_at === null || finding.acknowledged_at !== null);

/** Moves findings into `related` of the listed incident that covers them. Keeps the order. */
export function foldIntoIncidents<T extends Foldable>(findings: T[]): Folded<T>[] {
  const byId = new Map<string | null, T>(findings.map((finding) => [finding.id, finding]));
  const byIncident = groupBy(findings, (finding) => {
    const incident = finding.rule === INCIDENT_RULE ? undefined : byId.get(finding.incident_id);
    return incident && covers(incident, finding) ? incident : undefined;
  });
  return (byIncident.get(undefined) ?? []).map((finding) => ({ ...finding, related: byIncident.get(finding) ?? [] }));
}

/** Lists a host's problem once, under its host node if that has the finding too. Keeps the order. */
export function foldByHost<T extends Foldable>(findings: T[], hostOf: (finding: T) => string | undefined): Folded<T>[] {
  const groups = groupBy(findings, (finding) => {
    const { rule, item, severity, state, acknowledged_at } = finding;
    const host = HOST_RULES.includes(rule) && hostOf(finding);
    return host ? JSON.stringify([host, rule, item, severity, state, acknowledged_at === null]) : finding;
  });
  return [...groups.values()].map((group) => {
    const first = group.find((finding) => finding.node_type === 'host') ?? group[0];
    return { ...first, sameHost: group.filter((finding) => finding !== first) };
  });
}
