// The frame around every page, and the state that pages share.

import type { ComponentChildren } from 'preact';
import { useEffect, useErrorBoundary, useRef, useState } from 'preact/hooks';
import type { Session } from '../api/session';
import { ConfirmContext, ConfirmDialog, type Confirmation } from '../components/Confirm';
import { Empty, Notice } from '../components/messages';
import { useCatalog } from '../state/catalog';
import { ConnectionContext, useHeartbeat } from '../state/connection';
import { NotesContext, useNotes } from '../state/notes';
import { PrivilegeContext, useGrants } from '../state/privileges';
import { setParams, useRoute } from '../state/route';
import { parseSelection } from '../state/selection';
import { TimeContext, useTimeWindow } from '../state/time';
import { CatalogContext } from '../state/useQuery';
import { useZoneSwitch } from '../state/zone';
import { PaceBanner, PastBanner, StaleBanner } from './banners';
import { Notes } from './Notes';
import { PAGES } from './pages';
import { useShortcuts } from './shortcuts';
import { Sidebar } from './Sidebar';
import { TimePicker } from './TimePicker';

const TOAST_MS = 8000;

export function Shell({ session, onToggleTheme }: { session: Session; onToggleTheme: () => void }) {
  const route = useRoute();
  const toggleUtc = useZoneSwitch();
  const [notes, reportWarnings] = useNotes();
  const connection = useHeartbeat(session);
  const { invalid, ...selection } = parseSelection(route.params);
  const time = useTimeWindow(selection);
  const hasPrivilege = useGrants(session);
  const catalog = useCatalog(hasPrivilege);
  const [confirmation, setConfirmation] = useState<Confirmation>();
  const [toast, setToast] = useState('');
  const [lateFailure, setLateFailure] = useState('');
  const heading = useRef<HTMLHeadingElement>(null);
  useShortcuts(time, connection);

  const page = PAGES.find(({ id }) => id === (route.path[0] ?? 'overview'));
  const path = route.path.join('/');
  const item = route.path.length > 1 ? (page?.itemTitle ?? route.path.slice(1).join('/')) : undefined;
  const title = page ? (item ?? page.title) : 'Page not found';
  useEffect(() => {
    document.title = `${title} · Unum`;
    scrollTo(0, 0);
    heading.current?.focus();
  }, [title, path]);
  // The browser's Back button works while a dialog is open, and can lead into the past.
  useEffect(() => setConfirmation(undefined), [path, time.atMs]);
  useEffect(() => {
    const timer = setTimeout(() => setToast(''), TOAST_MS);
    return () => clearTimeout(timer);
  }, [toast]);

  const finish = (message: string) => {
    // The user may have opened another dialog while the statement ran.
    setConfirmation((open) => (open === confirmation ? undefined : open));
    setToast(message);
  };
  return (
    <ConnectionContext.Provider value={connection}>
      <TimeContext.Provider value={time}>
        <PrivilegeContext.Provider value={hasPrivilege}>
          <ConfirmContext.Provider value={setConfirmation}>
            <div class="shell">
              <Sidebar session={session} current={page} onToggleTheme={onToggleTheme} />
              <main>
                <div class="top">
                  <header>
                    <h1 ref={heading} tabIndex={-1}>
                      {title}
                    </h1>
                    <Notes notes={notes} />
                    <TimePicker onToggleUtc={toggleUtc} />
                  </header>
                  <StaleBanner replica={session.replica} />
                  <PaceBanner />
                  <PastBanner />
                  {lateFailure && (
                    <Notice tone="critical">
                      {lateFailure}{' '}
                      <button type="button" class="small" onClick={() => setLateFailure('')}>
                        Dismiss
                      </button>
                    </Notice>
                  )}
                </div>
                <div class="page">
                  <ErrorBoundary key={path}>
                    {page ? (
                      <NotesContext.Provider value={reportWarnings}>
                        <CatalogContext.Provider value={catalog}>
                          {invalid ? (
                            <InvalidParam name={invalid} value={route.params.get(invalid) ?? ''} />
                          ) : (
                            <page.View route={route} />
                          )}
                        </CatalogContext.Provider>
                      </NotesContext.Provider>
                    ) : (
                      <Empty>This page does not exist. Choose one from the menu.</Empty>
                    )}
                  </ErrorBoundary>
                </div>
                <div class="toast" role="status">
                  {toast}
                </div>
                {confirmation && (
                  <ConfirmDialog
                    confirmation={confirmation}
                    onClose={() => setConfirmation(undefined)}
                    onDone={finish}
                    onLateFailure={setLateFailure}
                  />
                )}
              </main>
            </div>
          </ConfirmContext.Provider>
        </PrivilegeContext.Provider>
      </TimeContext.Provider>
    </ConnectionContext.Provider>
  );
}

const PARAM_FORMS = {
  at: 'a time with its zone, such as 2026-03-01T03:12:00Z',
  range: 'a duration of up to 366 days, such as 15m',
};

function InvalidParam({ name, value }: { name: keyof typeof PARAM_FORMS; value: string }) {
  return (
    <Notice tone="critical">
      <code>{`${name}=${value}`}</code> in this link is not valid. Specify {PARAM_FORMS[name]}.{' '}
      <button type="button" class="small" onClick={() => setParams({ [name]: null })}>
        Use the default
      </button>
    </Notice>
  );
}

/** Keeps the navigation usable if a page cannot render what a node pushed. */
function ErrorBoundary({ children }: { children: ComponentChildren }) {
  const [error] = useErrorBoundary(console.error) as [unknown, unknown];
  if (!error) return <>{children}</>;
  return <Notice tone="critical">This page cannot be displayed: {error instanceof Error && error.message}</Notice>;
}
