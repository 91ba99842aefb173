// Collects the warnings of all panels, so that the page shows each one once.

import { createContext } from 'preact';
import { useContext, useEffect, useMemo, useState } from 'preact/hooks';
import type { Diagnostic } from '../api/http';
import { toNotes, type Note } from '../lib/warnings';

/** Adds warnings, and returns the function that removes them. */
type Report = (warnings: Diagnostic[]) => () => void;

export const NotesContext = createContext<Report>(() => () => undefined);

export function useNotes(): [Note[], Report] {
  const [lists, setLists] = useState<Diagnostic[][]>([]);
  const report = useMemo<Report>(
    () => (warnings) => {
      setLists((old) => [...old, warnings]);
      return () => setLists((old) => old.filter((list) => list !== warnings));
    },
    [],
  );
  return [toNotes(lists.flat()), report];
}

export function useWarnings(warnings: Diagnostic[]): void {
  const report = useContext(NotesContext);
  const json = JSON.stringify(warnings);
  useEffect(() => (json === '[]' ? undefined : report(JSON.parse(json) as Diagnostic[])), [report, json]);
}
