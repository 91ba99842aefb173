// Detects that the serving replica is unreachable or has lost quorum, that the cluster is overloaded, or that
// another user has logged in.

import { createContext } from 'preact';
import { useContext, useEffect } from 'preact/hooks';
import type { ApiError } from '../api/http';
import type { Session } from '../api/session';
import { parseTime } from '../lib/format';
import { sql } from '../sql/template';
import { endSession } from './session';
import { refreshAll, useQuery } from './useQuery';

/** Both the timeout of a heartbeat and the pause before the next one. */
const HEARTBEAT_MS = 5000;

export interface Connection {
  /** Set while the replica cannot serve current data. */
  error?: ApiError;
  lastContactMs?: number;
  /** The factor by which nodes lengthen their intervals. */
  pace: number;
  /** The replica's clock, which the browser's may differ from. */
  nowMs: () => number;
}

const HEARTBEAT = sql`SELECT NOW(6) AS now, CURRENT_USER() AS user, factor FROM information_schema.pace`;

export function useHeartbeat(session: Session): Connection {
  const { answer, receivedAtMs, error } = useQuery<{ now: string; user: string; factor: number }>(HEARTBEAT, {
    isUrgent: true,
    timeoutMs: HEARTBEAT_MS,
    pollMsMax: HEARTBEAT_MS,
  });
  const isLost = error !== undefined;
  useEffect(() => (isLost ? refreshAll : undefined), [isLost]);
  const { now, user, factor = 1 } = answer?.rows[0] ?? {};
  const isReplaced = session.authentication && user !== undefined && user !== session.user;
  useEffect(() => {
    if (isReplaced) endSession('expiry');
  }, [isReplaced]);
  const offsetMs = now && receivedAtMs ? parseTime(now) - receivedAtMs : 0;
  return { error, lastContactMs: receivedAtMs, pace: factor, nowMs: () => Date.now() + offsetMs };
}

export const ConnectionContext = createContext<Connection>({ pace: 1, nowMs: Date.now });
export const useConnection = () => useContext(ConnectionContext);
