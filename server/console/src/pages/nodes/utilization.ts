// How a node's utilization is named and colored.

import type { Tone } from '../../components/Badge';

export const METRICS = { cpu: 'CPU', memory: 'Memory', disk: 'Disk' };
export type Metric = keyof typeof METRICS;

/** Utilization from which a node is shown as busy, and as nearly exhausted. */
export const HIGH_PERCENT = 75;
export const CRITICAL_PERCENT = 90;

export function utilizationTone(percent: number | null): Tone | undefined {
  if (percent === null || percent < HIGH_PERCENT) return undefined;
  return percent < CRITICAL_PERCENT ? 'warning' : 'critical';
}
