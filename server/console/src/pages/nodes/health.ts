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

/** A node whose agent pushes but cannot read its database is `stale` in SQL, which understates the problem. */
export function health(node: FleetNode): { label: string; tone: Tone } {
  if (node.status === 'down') return { label: 'down', tone: 'critical' };
  if (node.failure)
    return node.status === 'up'
      ? { label: 'source failing', tone: 'warning' }
      : { label: 'unreachable', tone: 'critical' };
  return { label: node.status, tone: node.status === 'up' ? 'good' : 'warning' };
}
