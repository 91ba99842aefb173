// Keeps an input from running a query on every key.

import { useEffect, useState } from 'preact/hooks';

const TYPING_PAUSE_MS = 400;

/** Follows `text` once the user has stopped typing. */
export function useTyped(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}
