// How a node's health and utilization are named and colored.

import type { Tone } from '../../components/Badge';
import type { FleetNode } from '../../state/nodes';

export const METRICS = { cpu: 'CPU', memory: 'Memory', disk: 'Disk' };
export type Metric = keyof typeof METRICS;

/** Utilization from which a node is shown as busy, and as nearly exhausted. */
export const HIGH_PERCENT = 75;
export const CRITICAL_PERCENT = 90;

export function utilizationTone(percent: number | null): Tone | undefined {
  if (percent === null || percent < HIGH_PERCENT) return undefined;
  return percent < CRITICAL_PERCENT ? 'warning' : 'critical';
}

type Condition = Pick<FleetNode, 'status' | 'failure' | 'findings' | 'isRetired'>;

/** The node's worst problem. */
export function health({ status, failure, findings, isRetired }: Condition): { label: string; tone: Tone } {
  if (isRetired) return { label: 'retired', tone: 'neutral' };
  if (status === 'down') return { label: 'down', tone: 'critical' };
  // A node whose agent pushes but cannot read its database is `stale` in SQL, which understates the problem.
  if (failure && status !== 'up') return { label: 'unreachable', tone: 'critical' };
  if (findings?.severity === 'critical') return { label: 'critical', tone: 'critical' };
  if (failure) return { label: 'source failing', tone: 'warning' };
  if (status !== 'up') return { label: status, tone: 'warning' };
  return findings ? { label: 'warning', tone: 'warning' } : { label: 'up', tone: 'good' };
}

/** Sorts the least healthy nodes first. */
export const healthRank = (node: Condition) => ['critical', 'warning', 'good', 'neutral'].indexOf(health(node).tone);
