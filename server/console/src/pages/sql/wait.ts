// Refuses a WAIT that outlasts its request. The console would not learn the change's ID or its outcome.

import { parseDuration } from '../../lib/duration';
import { waitTime } from '../../sql/classify';

const WAIT_S_MAX = 30;

/** Leaves a change as much time to commit as to wait. */
export const CHANGE_TIMEOUT_MS = 2 * WAIT_S_MAX * 1000;

export function refuseLongWait(statement: string): string | undefined {
  const time = waitTime(statement);
  // The server rejects a time that it cannot read.
  if (time === undefined || (time !== '' && (parseDuration(time.toLowerCase()) ?? 0) <= WAIT_S_MAX)) return undefined;
  return `The console waits for at most ${WAIT_S_MAX} seconds, so nothing was run. Write WAIT ${WAIT_S_MAX}s, or omit WAIT and follow the change on the Configuration page.`;
}
