// Chooses between the login form and the console.

import { useEffect, useState } from 'preact/hooks';
import { ApiError, httpEvents } from '../api/http';
import { readSession, type Session } from '../api/session';
import { Loading, Notice } from '../components/messages';
import { ThemeContext, useTheme } from '../state/theme';
import { Login } from './Login';
import { Shell } from './Shell';

export function App() {
  const [theme, toggleTheme] = useTheme();
  const [session, setSession] = useState<Session>();
  const [error, setError] = useState<ApiError>();
  const [hasExpired, setExpired] = useState(false);

  useEffect(() => {
    readSession().then(setSession, (thrown: unknown) => setError(ApiError.from(thrown)));
    const expire = () => {
      setExpired(true);
      setSession((old) => old && { ...old, authentication: true, user: null });
    };
    httpEvents.addEventListener('unauthorized', expire);
    return () => httpEvents.removeEventListener('unauthorized', expire);
  }, []);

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
  if (session.authentication && session.user === null) return <Login hasExpired={hasExpired} onLogin={setSession} />;
  return (
    <ThemeContext.Provider value={theme}>
      <Shell session={session} onToggleTheme={toggleTheme} />
    </ThemeContext.Provider>
  );
}
