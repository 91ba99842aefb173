// Reduces the warnings of a page's queries to one note per subject.

import type { Diagnostic } from '../api/http';
import { selects } from '../sql/nodes';
import { groupBy } from './group';

/** A warning that the console itself raises. */
export const withoutCode = (message: string): Diagnostic => ({ code: 'other', message });

/** The time picker and the charts' axes already show these. */
const REDUNDANT = ['sample_read', 'history_start'];

/** The server warns of every node that has rows in a table, even if the query selects only one. */
export function relevantWarnings(warnings: Diagnostic[], selection: string): Diagnostic[] {
  return warnings.filter(({ code, node }) =>
    node ? !selection || selects(selection, node) : !REDUNDANT.includes(code),
  );
}

export interface Note {
  node?: string;
  text: string;
}

export function toNotes(warnings: Diagnostic[]): Note[] {
  const all = warnings.map((each) => ({ ...each, text: each.hint ? `${each.message}; ${each.hint}` : each.message }));
  all.sort((a, b) => (a.text < b.text ? -1 : 1));
  // Each table that omits a node's rows, or has its last ones, repeats the node's status in other words.
  const subjects = groupBy(all, ({ code, node, text }) => (code === 'node_stale' && node ? node : text));
  const distinct = [...subjects.values()].map(([first]) => first);
  return [...groupBy(distinct, ({ code, node, text }) => node ?? (code === 'more_nodes' ? code : text)).values()].map(
    (own) => {
      const { node, text } = own[0];
      // A node's present state also explains the holes in its history.
      const present = own.filter(({ code }) => code !== 'node_unreported');
      if (!node) return { text };
      if (present.length > 0) return { node, text: present.map((each) => each.text).join('. ') };
      const tables = own.map(({ table }) => table).join(', ');
      return { node, text: `node ${node} did not report ${tables} for some or all of this range` };
    },
  );
}
