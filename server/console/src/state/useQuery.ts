// Runs a query and keeps its result current.

import { createContext } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { ApiError } from '../api/http';
import { isDenied, isMissingData, query, unknownTable, type Answer, type QueryOptions } from '../api/query';
import { slots } from '../lib/slots';
import type { Sql, TableUse } from '../sql/template';

const POLL_MS = 5000;
const POLL_MS_MAX = 60_000;

/** An expensive query is repeated less often: the pause is at least this many times its time on the server. */
const PAUSE_FACTOR = 5;

/**
 * A browser opens six connections to a replica, and without a quorum each query holds one until its timeout. The other
 * two stay free for the queries that report the outage, and for the user's own requests.
 */
const inSlot = slots(4);

export interface QueryState<Row> {
  sql: Sql;
  /** The latest result. Together with `error`, it is stale. */
  answer?: Answer<Row>;
  receivedAtMs?: number;
  error?: ApiError;
  /** Whether the result is that of an earlier text, as just after a live range has advanced. */
  isOutdated?: boolean;
}

export const isSettled = ({ answer, error, sql }: QueryState<unknown>) =>
  Boolean(answer ?? error) || sql.obstacle?.kind === 'unavailable';

interface Options extends Pick<QueryOptions, 'consistency' | 'timeoutMs'> {
  /** Whether to run the query only until it succeeds. */
  once?: boolean;
  /** Whether the query reports an outage, and so must not wait for others. */
  isUrgent?: boolean;
  pollMs?: number;
  pollMsMax?: number;
}

/** Whether a query on a table can succeed. */
export type Catalog = (use: TableUse) => 'loading' | 'absent' | 'possible';

export const CatalogContext = createContext<Catalog>(() => 'possible');

const refreshes = new EventTarget();

/** Repeats all queries on the page now, for example after a change. */
export const refreshAll = () => void refreshes.dispatchEvent(new Event('refresh'));

export function useQuery<Row>(
  sql: Sql,
  { consistency, timeoutMs, once, isUrgent, pollMs = POLL_MS, pollMsMax = POLL_MS_MAX }: Options = {},
): QueryState<Row> {
  const catalog = useContext(CatalogContext);
  const blocker = sql.uses?.find((use) => catalog(use) !== 'possible');
  const key = sql.obstacle || blocker ? null : sql.identity;
  const [state, setState] = useState<Omit<QueryState<Row>, 'sql'> & { key?: string; text?: string }>({});
  const latest = useRef(sql);
  latest.current = sql;

  useLayoutEffect(() => {
    if (key === null) return;
    const abort = new AbortController();
    const { signal } = abort;
    let result: typeof state = { key };
    let settledText: string | undefined;
    let costMs = 0;
    let isRefreshWanted = false;
    let wake: (() => void) | undefined;

    const run = async ({ text, readsSamples, readsCurrent }: Sql) => {
      const startMs = performance.now();
      try {
        const answer = await query<Row>(text, { consistency, timeoutMs, signal });
        result = { key, text, answer, receivedAtMs: Date.now() };
        costMs = answer.elapsed_us / 1000;
        settledText = once || (readsSamples && !readsCurrent) ? text : undefined;
      } catch (thrown) {
        const error = ApiError.from(thrown);
        costMs = performance.now() - startMs;
        result = isDenied(error) || isMissingData(error) ? { key, error } : { ...result, error };
        // Repeating a denied query would fill the audit log.
        settledText = isDenied(error) ? text : undefined;
      }
      if (!signal.aborted) setState(result);
    };

    const poll = async () => {
      while (!signal.aborted) {
        isRefreshWanted = false;
        if (!document.hidden && latest.current.text !== settledText) {
          await (isUrgent ? run(latest.current) : inSlot(() => run(latest.current)));
        }

        await new Promise<void>((resolve) => {
          wake = resolve;
          setTimeout(resolve, isRefreshWanted ? 0 : Math.min(Math.max(pollMs, costMs * PAUSE_FACTOR), pollMsMax));
        });
      }
    };

    const refresh = () => {
      isRefreshWanted = true;
      wake?.();
    };
    refreshes.addEventListener('refresh', refresh, { signal });
    document.addEventListener('visibilitychange', refresh, { signal });
    void poll();
    return () => abort.abort();
  }, [key, consistency, timeoutMs, once, isUrgent, pollMs, pollMsMax]);

  if (blocker && !sql.obstacle && catalog(blocker) === 'absent') return { sql, error: unknownTable(blocker.table) };
  return state.key === key ? { ...state, sql, isOutdated: state.text !== sql.text } : { sql };
}
