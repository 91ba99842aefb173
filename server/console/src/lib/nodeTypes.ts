// Adds up groups of like nodes into one summary for each node type.

import { REPLICA_TYPE } from '../sql/nodes';
import { formatNumber } from './format';
import { groupBy } from './group';
import { health, healthRank, isHealthy, isPresent, type Condition, type Health } from './health';

/** Nodes of one type that have the same version and condition. */
export interface NodeGroup extends Condition {
  node_type: string;
  version: string | null;
  nodes: number;
  /** How many of them were removed in the selected range. */
  removedInRange: number;
}

export interface Counts {
  /** Excludes removed, retired and stopped nodes. */
  nodes: number;
  healthy: number;
}

export interface NodeType extends Counts {
  name: string;
  /** The least healthy first. Includes retired and stopped nodes. */
  states: (Health & { nodes: number })[];
  /** The most common first. */
  versions: (Counts & { version: string | null })[];
  removed: number;
  removedInRange: number;
}

export const sum = <Item>(items: Item[], value: (item: Item) => number) =>
  items.reduce((total, item) => total + value(item), 0);

const size = (groups: NodeGroup[]) => sum(groups, (group) => group.nodes);

const count = (groups: NodeGroup[]): Counts => ({
  nodes: size(groups.filter(isPresent)),
  healthy: size(groups.filter(isHealthy)),
});

function summarize(name: string, groups: NodeGroup[]): NodeType {
  const listed = groups.filter((group) => group.status !== 'removed');
  listed.sort((a, b) => healthRank(a) - healthRank(b) || health(a).label.localeCompare(health(b).label));
  const states = [...groupBy(listed, (group) => health(group).label).values()];
  const versions = [...groupBy(groups.filter(isPresent), (group) => group.version)];
  return {
    name,
    ...count(groups),
    states: states.map((own) => ({ ...health(own[0]), nodes: size(own) })),
    versions: versions
      .map(([version, own]) => ({ version, ...count(own) }))
      .sort((a, b) => b.nodes - a.nodes || (a.version ?? '').localeCompare(b.version ?? '')),
    removed: size(groups) - size(listed),
    removedInRange: sum(groups, (group) => group.removedInRange),
  };
}

function rank({ name, nodes, healthy, states }: NodeType): number {
  if (states[0]?.tone === 'critical') return 0;
  if (healthy < nodes) return 1;
  if (nodes === 0) return 4;
  return name === REPLICA_TYPE ? 3 : 2;
}

/** The least healthy types come first, and those without nodes last. */
export const nodeTypes = (groups: NodeGroup[]): NodeType[] =>
  [...groupBy(groups, (group) => group.node_type)]
    .map(([name, own]) => summarize(name, own))
    .sort((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name));

/** A type that lost its last node in the range stays in view, because its nodes may be crashing. */
export const isActive = (type: NodeType) => type.states.length > 0 || type.removedInRange > 0;

export const describeCounts = ({ nodes, healthy }: Counts) =>
  nodes > 0 ? `${formatNumber(healthy)} of ${formatNumber(nodes)} healthy` : 'no running nodes';

export function describeFleet(types: NodeType[]): string {
  const healthy = describeCounts({
    nodes: sum(types, (type) => type.nodes),
    healthy: sum(types, (type) => type.healthy),
  });
  const states = types.flatMap((type) => type.states);
  const critical = sum(states, ({ tone, nodes }) => (tone === 'critical' ? nodes : 0));
  return critical > 0 ? `${healthy} · ${formatNumber(critical)} critical` : healthy;
}
