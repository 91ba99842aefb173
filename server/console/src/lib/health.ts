// How a node's health is named, colored and ranked.

import type { Tone } from '../components/Badge';

export interface Condition {
  status: string;
  /** Why a source of the node cannot be read. */
  failure?: string;
  /** A table that the node cannot push, and why. */
  tableProblem?: string;
  findings?: { severity: 'warning' | 'critical' };
  /** Whether the node stopped pushing because it was removed from its agent. */
  isRetired?: boolean;
}

export interface Health {
  label: string;
  tone: Tone;
}

/** The node's worst problem. */
export function health({ status, failure, tableProblem, findings, isRetired }: Condition): Health {
  if (status === 'removed') return { label: 'removed', tone: 'neutral' };
  if (isRetired) return { label: 'retired', tone: 'neutral' };
  if (status === 'stopped') return { label: 'stopped', tone: 'neutral' };
  if (status === 'down') return { label: 'down', tone: 'critical' };
  // A node whose agent pushes but cannot read its database is `stale` in SQL, which understates the problem.
  if (failure && status !== 'up') return { label: 'unreachable', tone: 'critical' };
  if (findings?.severity === 'critical') return { label: 'critical', tone: 'critical' };
  if (failure) return { label: 'source failing', tone: 'warning' };
  if (status !== 'up') return { label: status, tone: 'warning' };
  if (tableProblem) return { label: 'table failing', tone: 'warning' };
  return findings ? { label: 'warning', tone: 'warning' } : { label: 'up', tone: 'good' };
}

/** Sorts the least healthy nodes first. */
export const healthRank = (node: Condition) => ['critical', 'warning', 'good', 'neutral'].indexOf(health(node).tone);

export const isHealthy = (node: Condition) => health(node).tone === 'good';

/** Whether the node is expected to push. */
export const isPresent = (node: Condition) => !['removed', 'stopped'].includes(node.status) && !node.isRetired;

/** Whether a node with this status no longer runs. */
export const hasEnded = (status?: string) => status === 'stopped' || status === 'down';
