// A colored label for a state or severity.

export type Tone = 'good' | 'warning' | 'critical' | 'info' | 'neutral';

const STATES: Record<Tone, string[]> = {
  good: ['up', 'ok', 'done', 'applied', 'resolved'],
  warning: [
    'warning',
    'stale',
    'partial',
    'canary',
    'held',
    'needs restart',
    'unknown',
    'truncated',
    'restart',
    'deadlock',
  ],
  critical: [
    'critical',
    'down',
    'failing',
    'failed',
    'rejected',
    'error',
    'fatal',
    'crash',
    'outage',
    'unreachable',
    'no quorum',
  ],
  info: ['info', 'leader', 'running', 'pending'],
  neutral: [],
};

const toneOf = (state: string) => Object.entries(STATES).find(([, states]) => states.includes(state))?.[0] ?? 'neutral';

export function Badge({ children, tone }: { children: string; tone?: Tone }) {
  return <span class={`badge ${tone ?? toneOf(children)}`}>{children}</span>;
}
