// Chooses between the login form and the console.

import { useEffect, useState } from 'preact/hooks';
import { ApiError } from '../api/http';
import { readSession, type Session } from '../api/session';
import { Loading, Notice } from '../components/messages';
import { enterSession, hasExpired } from '../state/session';
import { ThemeContext, useTheme } from '../state/theme';
import { Login } from './Login';
import { Shell } from './Shell';

export function App() {
  const [theme, toggleTheme] = useTheme();
  const [session, setSession] = useState<Session>();
  const [error, setError] = useState<ApiError>();

  useEffect(() => {
    readSession()
      .then((read) => {
        enterSession(read);
        setSession(read);
      })
      .catch((thrown: unknown) => setError(ApiError.from(thrown)));
  }, []);
  const onLogin = (opened: Session) => {
    enterSession(opened, { isNewLogin: true });
    setSession(opened);
  };

  if (!session) {
    return (
      <main class="centered">
        {error ? (
          <Notice tone="critical">
            {error.message}{' '}
            <button type="button" onClick={() => location.reload()}>
              Retry
            </button>
          </Notice>
        ) : (
          <Loading />
        )}
      </main>
    );
  }
  if (session.authentication && session.user === null) return <Login hasExpired={hasExpired()} onLogin={onLogin} />;
  return (
    <ThemeContext.Provider value={theme}>
      <Shell session={session} onToggleTheme={toggleTheme} />
    </ThemeContext.Provider>
  );
}
