// Formats a row of `inspection.rollout_verdicts`.

import { formatNumber, formatRatio, formatSeconds } from './format';

/** The three figures of the interval are NULL if too few nodes could be compared. */
export interface Effect {
  measure: 'failures' | 'time';
  effect: number | null;
  low: number | null;
  high: number | null;
  before_value: number | null;
  after_value: number | null;
}

export const MEASURES = {
  failures: { name: 'Failed requests', unit: ' percentage points', format: formatRatio },
  time: { name: 'Time per request', unit: '%', format: formatSeconds },
};

/** Keeps the sign of a tiny figure, because it decides the verdict. */
function signedPercent(fraction: number): string {
  if (fraction === 0) return '0';
  return (fraction > 0 ? '+' : '−') + formatNumber(Math.abs(100 * fraction));
}

export function describeEffect({ measure, effect, low, high }: Effect): { size: string; interval: string } | undefined {
  if (effect === null || low === null || high === null) return undefined;
  const { unit } = MEASURES[measure];
  return { size: signedPercent(effect) + unit, interval: `${signedPercent(low)} to ${signedPercent(high)}${unit}` };
}
