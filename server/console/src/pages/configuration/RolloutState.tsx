// The state of a change, a rollout, a stage or a piece of evidence, or a verdict.

import { Badge, type Tone } from '../../components/Badge';

const TONES: Record<string, Tone> = {
  applying: 'info',
  baking: 'info',
  experiment: 'warning',
  paused: 'warning',
  untested: 'warning',
  forced: 'warning',
  passed: 'good',
  completed: 'good',
  better: 'good',
  worse: 'critical',
  'rolling back': 'critical',
  'rolled back': 'critical',
  'rollback failed': 'critical',
};

export const toneOf = (state: string) => TONES[state] ?? 'neutral';

export const RolloutState = ({ state }: { state: string }) => <Badge tone={TONES[state]}>{state}</Badge>;
