// Arranges lock waits as a tree: each session follows a session that blocks it.

import { nodeName, type NodeKey } from '../sql/nodes';
import { groupBy } from './group';

export interface Wait extends NodeKey {
  waiting_id: string | null;
  blocking_id: string | null;
  /** The next three can be null or absent in a stored sample. */
  head_id?: string | null;
  head_waiters?: string | null;
  is_truncated?: boolean | null;
}

/** Why the root of a tree may not be the cause of its waits. */
export type Doubt = 'truncated' | 'unknown blocker';

export interface TreeRow<W> {
  /** Null if the database did not identify the session. */
  id: string | null;
  depth: number;
  /** The session's own wait or, if it is not waiting, one that it causes. */
  wait: W;
  isWaiting: boolean;
  blockedBy: (string | null)[];
  /** The number of sessions that wait for this one, directly or behind others. */
  blocks: number;
  /** How many of those have no row. */
  unlisted: number;
  doubt?: Doubt;
}

/**
 * Lists each session once, in depth-first order, and those that block the most first. The sessions of a deadlock form a
 * tree from an arbitrary member. `isCut` says whether `waits` may lack rows that the nodes have published.
 */
export function blockingTree<W extends Wait>(waits: W[], isCut = false): TreeRow<W>[] {
  const trees = [...groupBy(waits, nodeName).values()].flatMap((own) => treesOfNode(own, isCut));
  return trees.toSorted((a, b) => (b[0]?.blocks ?? 0) - (a[0]?.blocks ?? 0)).flat();
}

/** Keeps the first rows of each tree. `omitted` counts the rows of the tree that follow the last one kept. */
export function abridged<W>(rows: TreeRow<W>[], rowsPerTree: number): (TreeRow<W> & { omitted: number })[] {
  const kept: (TreeRow<W> & { omitted: number })[] = [];
  let position = 0;
  for (const row of rows) {
    position = row.depth === 0 ? 0 : position + 1;
    const last = kept.at(-1);
    if (last && position >= rowsPerTree) last.omitted++;
    else kept.push({ ...row, omitted: 0 });
  }
  return kept;
}

const waiterOf = (wait: Wait) => wait.waiting_id ?? 'unknown waiter';

function treesOfNode<W extends Wait>(waits: W[], isCut: boolean): TreeRow<W>[][] {
  const waitsOf = groupBy(waits, waiterOf);
  const waitsFor = groupBy(waits, (wait) => wait.blocking_id ?? 'unknown blocker');
  const isTruncated = waits.some((wait) => wait.is_truncated);
  const listed = new Set<string>();
  const counts = new Map<string, number>();
  const countBlocked = (key: string) => {
    const known = counts.get(key);
    if (known !== undefined) return known;
    const reached = new Set([key]);
    for (const id of reached) for (const wait of waitsFor.get(id) ?? []) reached.add(waiterOf(wait));
    counts.set(key, reached.size - 1);
    return reached.size - 1;
  };
  const doubtOf = (root: W, isWaiting: boolean): Doubt | undefined => {
    if (isTruncated) return 'truncated';
    if (root.blocking_id === null) return 'unknown blocker';
    // If the agent has linked the chains, a root that is not their head is a waiter whose own row is missing.
    if (root.is_truncated === false) return isWaiting || root.head_id === root.blocking_id ? undefined : 'truncated';
    return isCut ? 'truncated' : undefined;
  };
  const visit = (wait: W, isWaiting: boolean, depth: number, doubt: Doubt | undefined, rows: TreeRow<W>[]) => {
    const id = isWaiting ? wait.waiting_id : wait.blocking_id;
    const key = id ?? (isWaiting ? 'unknown waiter' : 'unknown blocker');
    if (listed.has(key)) return rows;
    listed.add(key);
    const blockedBy = [...new Set(waitsOf.get(key)?.map((own) => own.blocking_id))];
    const seen = countBlocked(key);
    const blocks = !isWaiting && wait.head_id === id ? Math.max(seen, Number(wait.head_waiters ?? 0)) : seen;
    rows.push({ id, depth, wait, isWaiting, blockedBy, blocks, unlisted: blocks - seen, doubt });
    const caused = (waitsFor.get(key) ?? []).toSorted((a, b) => countBlocked(waiterOf(b)) - countBlocked(waiterOf(a)));
    for (const next of caused) visit(next, true, depth + 1, doubt, rows);
    return rows;
  };
  const tree = (root: W, isWaiting: boolean) => visit(root, isWaiting, 0, doubtOf(root, isWaiting), []);
  return [
    ...[...waitsFor].flatMap(([key, [wait]]) => (waitsOf.has(key) ? [] : [tree(wait, false)])),
    ...waits.map((wait) => tree(wait, true)),
  ].filter((rows) => rows.length > 0);
}
