// The color theme: the system's, unless the user has chosen one.

import { createContext } from 'preact';
import { useEffect, useState } from 'preact/hooks';

export type Theme = 'light' | 'dark';

const STORAGE_KEY = 'unum.theme';
const prefersDark = matchMedia('(prefers-color-scheme: dark)');

function currentTheme(): Theme {
  const stored = localStorage.getItem(STORAGE_KEY);
  if (stored === 'light' || stored === 'dark') return stored;
  return prefersDark.matches ? 'dark' : 'light';
}

function apply(theme: Theme): Theme {
  document.documentElement.dataset.theme = theme;
  return theme;
}

export function useTheme(): [theme: Theme, toggle: () => void] {
  const [theme, setTheme] = useState(() => apply(currentTheme()));
  useEffect(() => {
    const update = () => setTheme(apply(currentTheme()));
    prefersDark.addEventListener('change', update);
    return () => prefersDark.removeEventListener('change', update);
  }, []);
  const toggle = () => {
    localStorage.setItem(STORAGE_KEY, theme === 'dark' ? 'light' : 'dark');
    setTheme(apply(currentTheme()));
  };
  return [theme, toggle];
}

export const ThemeContext = createContext<Theme>('light');
