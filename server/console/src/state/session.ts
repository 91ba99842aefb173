// Discards everything of a session when it ends.
//
// A reload discards the page's memory. The tab's history entries cannot be deleted, so each is stamped with its
// session, and is reset when it is visited outside that session.

import { render } from 'preact';
import { httpEvents } from '../api/http';
import type { Session } from '../api/session';
import { randomId } from '../lib/random';

/** Holds a random ID of the current login, so that other tabs see it end. The ID is not a credential. */
const STORAGE_KEY = 'unum.login';

interface EntryState {
  owner?: string;
  /** Set after a session that was not ended from this tab. */
  hasExpired?: boolean;
}

/** This page's session. It is undefined until it is known, and both fields are while nobody is logged in. */
let current: { loginId?: string; owner?: string } | undefined;
let hasEnded = false;

const entryState = () => (history.state ?? {}) as EntryState;

export const hasExpired = () => entryState().hasExpired === true;

/** Resets the current history entry if it is another session's. A new entry has no owner, so links survive a login. */
function claimEntry(): void {
  const { owner } = entryState();
  if (!current || owner === current.owner) return;
  history.replaceState({ owner: current.owner }, '', owner === undefined ? location.href : location.pathname);
}

/** Call this before rendering anything for a session. */
export function enterSession({ authentication, user }: Session, { isNewLogin = false } = {}): void {
  if (!authentication) return;
  if (user === null) {
    localStorage.removeItem(STORAGE_KEY);
    current = {};
  } else {
    const loginId = (isNewLogin ? null : localStorage.getItem(STORAGE_KEY)) ?? randomId();
    localStorage.setItem(STORAGE_KEY, loginId);
    // A login on another port replaces the cookie but not the storage, so the ID alone does not identify the user.
    current = { loginId, owner: `${loginId} ${user}` };
  }
  claimEntry();
}

/** Empties the page at once, because the reload may be slow. */
export function endSession(reason: 'logout' | 'expiry'): void {
  if (hasEnded) return;
  hasEnded = true;
  render(null, document.body);
  document.title = 'Unum';

  // A newer login in another tab stays valid.
  if (localStorage.getItem(STORAGE_KEY) === current?.loginId) localStorage.removeItem(STORAGE_KEY);
  current = {};
  history.replaceState({ hasExpired: reason === 'expiry' }, '', location.pathname);
  location.reload();
}

/** Call this before the first render, so that no page sees another session's entry. */
export function watchSession(): void {
  addEventListener('popstate', claimEntry);
  addEventListener('hashchange', claimEntry);
  httpEvents.addEventListener('unauthorized', () => endSession('expiry'));

  const checkLogin = () => {
    if (current?.loginId && localStorage.getItem(STORAGE_KEY) !== current.loginId) endSession('expiry');
  };
  addEventListener('storage', checkLogin);
  // A page in the back/forward cache misses storage events.
  addEventListener('pageshow', checkLogin);
}
