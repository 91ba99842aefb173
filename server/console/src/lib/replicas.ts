// What is known about each replica, also when its stored status can no longer change.

export interface Member {
  id: string;
  role: string;
  lag: string | null;
  /** The status of its node, which only a quorum can change. */
  status: string | null;
}

export interface View {
  /** The ID of the replica that serves the console. */
  serving: string;
  /** Whether that replica has answered the latest query. */
  isAnswering: boolean;
  hasQuorum: boolean;
  /** The IDs of the replicas that the latest leader could not reach. */
  silent: string[];
}

function statusOf({ id, status }: Member, { serving, isAnswering, hasQuorum, silent }: View): string {
  if (!isAnswering) return id === serving ? 'unreachable' : 'unknown';
  if (id === serving) return hasQuorum ? (status ?? 'unknown') : 'no quorum';
  if (silent.includes(id)) return status === 'down' ? status : 'unreachable';
  return hasQuorum ? (status ?? 'unknown') : 'unknown';
}

/** A replica that is out of contact has no role and no lag, because both are those of its last report. */
export function assess(member: Member, view: View): { status: string; role: string | null; lag: string | null } {
  const status = statusOf(member, view);
  const isReporting = view.isAnswering && view.hasQuorum && !['unreachable', 'down'].includes(status);
  return { status, role: isReporting ? member.role : null, lag: isReporting ? member.lag : null };
}
