// Shows a statement that changes something, and runs it after confirmation.
//
// The dialog belongs to the shell, not to the row that opened it: a refresh cannot close it or change its target.

import { createContext, type ComponentChildren } from 'preact';
import { useContext, useState } from 'preact/hooks';
import { ApiError } from '../api/http';
import { isUnsuccessfulChange, query, type Answer } from '../api/query';
import { randomId } from '../lib/random';
import { useRestriction, type Privilege } from '../state/privileges';
import { useAction } from '../state/useAction';
import { refreshAll } from '../state/useQuery';
import { Dialog } from './Dialog';
import { Notice } from './messages';

export interface Confirmation {
  title: string;
  body: ComponentChildren;
  statement: string;
  timeoutMs?: number;
  /** The label of the button that runs the statement. */
  verb: string;
  isDestructive?: boolean;
  /** Runs just before a statement that has no IF REVISION. Returns why it is out of date, if it is. */
  findConflict?: () => Promise<string | undefined>;
  /** Returns why a statement that the server accepted has had no effect, if so. */
  findFailure?: (answer: Answer) => string | undefined;
  /** Announced after success. */
  done: string;
  onDone?: (answer: Answer) => void;
  onFailure?: (error: ApiError) => void;
}

export const ConfirmContext = createContext<(confirmation: Confirmation) => void>(() => undefined);

interface DialogProps {
  confirmation: Confirmation;
  onClose: () => void;
  onDone: (message: string) => void;
  /** Reports a failure that arrives after the dialog has closed. */
  onLateFailure: (message: string) => void;
}

export function ConfirmDialog({ confirmation, onClose, onDone, onLateFailure }: DialogProps) {
  const { title, body, statement, verb, isDestructive } = confirmation;
  const [idempotencyKey] = useState(randomId);
  const [isFinal, setFinal] = useState(false);
  const { start, isRunning, error } = useAction();
  const send = async (closed: AbortSignal) => {
    let conflict: string | undefined;
    try {
      conflict = await confirmation.findConflict?.();
      if (conflict) throw new Error(conflict);

      const answer = await query(statement, { idempotencyKey, timeoutMs: confirmation.timeoutMs });
      conflict = confirmation.findFailure?.(answer);
      if (conflict) throw new Error(conflict);
      return answer;
    } catch (thrown) {
      const failure = ApiError.from(thrown);
      setFinal(conflict !== undefined || isUnsuccessfulChange(failure));
      confirmation.onFailure?.(failure);
      if (closed.aborted) onLateFailure(`${verb}: ${failure.message}`);
      throw failure;
    } finally {
      refreshAll();
    }
  };
  const run = () =>
    start(async (closed) => {
      const answer = await send(closed);
      confirmation.onDone?.(answer);
      onDone([confirmation.done, ...answer.warnings].join(' '));
    });
  return (
    <Dialog title={title} isBusy={isRunning} onClose={onClose}>
      <div>{body}</div>
      <pre tabIndex={0}>{statement}</pre>
      {error && (
        <Notice tone="critical">
          {error.message}{' '}
          {error.status === 0 && !isFinal && 'The outcome is unknown. Retrying here applies the change at most once.'}
        </Notice>
      )}
      <footer>
        <button type="button" autofocus disabled={isRunning} onClick={onClose}>
          {isFinal ? 'Close' : 'Cancel'}
        </button>
        {!isFinal && (
          <button type="button" class={isDestructive ? 'danger' : 'primary'} disabled={isRunning} onClick={run}>
            {isRunning ? 'Running…' : verb}
          </button>
        )}
      </footer>
    </Dialog>
  );
}

interface ButtonProps {
  /** Of several privileges, any suffices. */
  privilege: Privilege | Privilege[];
  /** A further reason to disable the button. */
  restriction?: string;
  confirmation: () => Confirmation;
  class?: string;
  children: string;
}

/** A button that is disabled in the past, on stale data and without the privilege. */
export function ChangeButton(props: ButtonProps) {
  const confirm = useContext(ConfirmContext);
  const restriction = useRestriction(props.privilege) ?? props.restriction;
  return (
    <button
      type="button"
      class={props.class ?? 'small'}
      disabled={restriction !== undefined}
      title={restriction}
      onClick={() => confirm(props.confirmation())}
    >
      {props.children}
    </button>
  );
}
