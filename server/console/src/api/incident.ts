// An incident, as in a report's findings and the `details` of diagnose(). The types mirror client/report/src/model.rs.

export interface ReportRange {
  from: string;
  to: string;
  seconds: number;
}

export interface ReportChange {
  node: string;
  other_nodes: number;
  time: string;
  is_time_exact: boolean;
  text: string;
  statement: string | null;
  sql: string;
}

/** A string if it exceeds 2^53. */
type Id = number | string;

export type Action =
  | { type: 'kill'; node: string; session_id: Id; query_only: boolean }
  | { type: 'rollback_change'; change_id: Id }
  | { type: 'set_config'; node: string; key: string; value: string };

export interface Step {
  text: string;
  sql: string | null;
  /** The node whose database runs the SQL, or null for Unum. */
  run_on: string | null;
  action: Action | null;
}

export interface Claim {
  text: string;
  statement: string | null;
  sql: string;
}

export type Grade = 'observed' | 'measured' | 'coincident';

export interface Cause {
  id: string;
  title: string;
  node: string;
  summary: string;
  statement: string | null;
  grade: Grade;
  share_percent: number | null;
}

export interface Incident {
  kind: string;
  severity: string;
  impact: { summary: string } | null;
  node: string;
  other_nodes: number;
  summary: string;
  statement: string | null;
  digest: string | null;
  cause: Cause | null;
  runner_up: Cause | null;
  chain: (Claim & { node: string; time: string | null; grade: Grade })[];
  effects: { node: string; summary: string; statement: string | null; from: string; sql: string }[];
  next_steps: Step[];
  ruled_out: { id: string; title: string }[];
  not_checked: { id: string; title: string; reason: string }[];
  details: Claim[];
  db_time_s: number | null;
  db_time_percent: number | null;
  is_lower_bound: boolean;
  onset: ReportRange;
  started_at: string | null;
  is_steady?: boolean;
  is_ongoing: boolean;
  last_seen: string;
  sql: string;
  changes: ReportChange[];
}
