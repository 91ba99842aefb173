// The navigation, the theme switch and the user's session.

import { useState } from 'preact/hooks';
import { logOut, type Session } from '../api/session';
import { Icon } from '../components/Icon';
import { Notice } from '../components/messages';
import { href } from '../state/route';
import { endSession } from '../state/session';
import { useAction } from '../state/useAction';
import { PAGES, type Page } from './pages';
import { ShortcutsDialog } from './shortcuts';

interface Props {
  session: Session;
  current?: Page;
  onToggleTheme: () => void;
}

export function Sidebar({ session, current, onToggleTheme }: Props) {
  const [showsShortcuts, setShowsShortcuts] = useState(false);
  const logout = useAction();
  const leave = async () => {
    await logOut();
    endSession('logout');
  };
  return (
    <aside class="sidebar">
      <div class="brand">
        <img src="console/favicon.svg" alt="" width={26} height={26} />
        Unum
      </div>
      <nav aria-label="Pages">
        {PAGES.map((page) => (
          <a key={page.id} href={href(page.id)} aria-current={page === current ? 'page' : undefined}>
            <Icon name={page.id} />
            {page.title}
          </a>
        ))}
      </nav>
      <div class="sidebar-tools">
        <button type="button" onClick={onToggleTheme}>
          <Icon name="theme" />
          Switch theme
        </button>
        <button type="button" class="wide-only" onClick={() => setShowsShortcuts(true)}>
          <Icon name="keyboard" />
          Shortcuts
        </button>
        {session.authentication && (
          <button type="button" onClick={() => logout.start(leave)}>
            <Icon name="logout" />
            Log out {session.user}
          </button>
        )}
        {logout.error && <Notice tone="critical">You are still logged in. {logout.error.message}</Notice>}
        <p>
          Replica {session.replica} · <a href="console/licenses.txt">Licenses</a>
          {!session.authentication && <small>Authentication is off</small>}
        </p>
      </div>
      {showsShortcuts && <ShortcutsDialog onClose={() => setShowsShortcuts(false)} />}
    </aside>
  );
}
