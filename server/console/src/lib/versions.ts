// Arranges a service's requests by version for its charts.

import type { Numeric } from '../api/query';
import { groupBy } from './group';

/** Sums or rates of the counters with roles. A role that the table lacks is NULL. */
export interface Counts {
  version: string;
  requests: Numeric;
  failures: Numeric;
  seconds: Numeric;
  /** A computed condition is a BIGINT. */
  is_lower_bound: '0' | '1' | null;
}

export interface VersionRate extends Counts {
  bucket: string;
  time: string;
}

export interface VersionBucket {
  time: string;
  versions: Map<string, VersionRate>;
}

/** Returns one row per bucket, so that a version's line ends with its last node. */
export const versionBuckets = (rows: VersionRate[]): VersionBucket[] =>
  [...groupBy(rows, (row) => row.bucket).values()].map((own) => ({
    time: own[0].time,
    versions: new Map(own.map((row) => [row.version, row])),
  }));

/** The versions that served requests, the most recent first. A new canary thus precedes busier versions. */
export function recentVersions(rows: VersionRate[]): string[] {
  const served = rows.filter((row) => Number(row.requests) > 0);
  const spans = [...groupBy(served, (row) => row.version)].map(([version, own]) => {
    const buckets = own.map((row) => Number(row.bucket));
    return { version, first: Math.min(...buckets), last: Math.max(...buckets) };
  });
  return spans.sort((a, b) => b.last - a.last || b.first - a.first).map(({ version }) => version);
}
