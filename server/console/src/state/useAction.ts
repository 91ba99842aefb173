// Tracks a request that the user starts.

import { useEffect, useRef, useState } from 'preact/hooks';
import { ApiError } from '../api/http';

interface ActionState<Result> {
  isRunning: boolean;
  result?: Result;
  error?: ApiError;
}

export interface Action<Result> extends ActionState<Result> {
  /** Cancels the previous request and discards its result. */
  start: (request: (signal: AbortSignal) => Promise<Result>) => void;
  reset: () => void;
}

export function useAction<Result>(): Action<Result> {
  const [state, setState] = useState<ActionState<Result>>({ isRunning: false });
  const running = useRef<AbortController>();
  useEffect(() => () => running.current?.abort(), []);
  return {
    ...state,
    start(request) {
      running.current?.abort();
      running.current = new AbortController();
      const { signal } = running.current;
      const finish = (outcome: Partial<ActionState<Result>>) => {
        if (!signal.aborted) setState({ isRunning: false, ...outcome });
      };
      setState({ isRunning: true });
      request(signal).then(
        (result) => finish({ result }),
        (error: unknown) => finish({ error: ApiError.from(error) }),
      );
    },
    reset() {
      running.current?.abort();
      setState({ isRunning: false });
    },
  };
}
