// Refuses statements that rely on a session. Each statement is an HTTP request of its own, and commits at once.

import { isReadOnly, sessionEffect } from '../../sql/classify';

/** Set by a refused BEGIN. As in PostgreSQL, the changes that follow are refused until the transaction is ended. */
let isAborted = false;

/** Returns why a statement must not run, if there is a reason. Call it once for each statement that the user runs. */
export function admit(statement: string): string | undefined {
  const effect = sessionEffect(statement);
  if (effect === 'begin') {
    isAborted = true;
    return 'The console has no transactions, so nothing was run. Run ROLLBACK to go on. To preview a change, append DRY RUN.';
  }
  if (effect === 'end' && isAborted) {
    isAborted = false;
    return 'The transaction was refused, and the editor has run no change since. Each statement now commits at once.';
  }
  if (effect === 'end') {
    return 'No transaction is open: each statement has committed at once. To undo a change, run ROLLBACK CHANGE id.';
  }
  if (effect === 'setting') {
    return 'SET and USE have no effect on later statements in the console. Use unum sql or a MySQL client for a session.';
  }
  if (isAborted && !isReadOnly(statement)) {
    return 'The transaction was refused, so this statement would commit at once. To run it that way, run ROLLBACK first.';
  }
  return undefined;
}
