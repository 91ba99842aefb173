// Configuration changes with their outcome. The `state` of a failed or cancelled change omits its rollback.

import { sql } from './template';

/** The columns that {@link CHANGES} adds to `config_changes`. */
export interface Outcome {
  /** The state of its latest rollback, or else of its rollout, or else its own. */
  outcome: string;
  rollout_id: string | null;
  rollback_id: string | null;
  verdict: string | null;
}

export const CHANGES = sql`(
  SELECT c.*, r.change_id AS rollout_id, b.id AS rollback_id, r.verdict,
    CASE WHEN b.id IS NULL THEN COALESCE(r.state, c.state) WHEN b.state = 'running' THEN 'rolling back'
      WHEN b.state IN ('done', 'needs restart') THEN 'rolled back' ELSE 'rollback failed' END AS outcome
  FROM config_changes c
  LEFT JOIN inspection.rollouts r ON r.change_id = c.id
  LEFT JOIN (SELECT rollback_of, MAX(id) AS id FROM config_changes GROUP BY rollback_of) l ON l.rollback_of = c.id
  LEFT JOIN config_changes b ON b.id = l.id
)`;

export const isUndone = (outcome: string) => ['rolling back', 'rolled back'].includes(outcome);
