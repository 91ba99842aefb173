// The URL fragment, such as `#/nodes/mysql/db_1?at=2026-03-01T03:12:00Z&range=900`, holds the page and the time.

import { useEffect, useMemo, useState } from 'preact/hooks';

export interface Route {
  path: string[];
  params: URLSearchParams;
}

/** Null or an empty string removes a parameter. */
type Params = Record<string, string | null>;

function parse(hash: string): Route {
  const [, path = '', search = ''] = /^#?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  return { path: path.split('/').filter(Boolean), params: new URLSearchParams(search) };
}

function format(path: string, params: Params): string {
  const search = new URLSearchParams(Object.entries(params).flatMap(([name, value]) => (value ? [[name, value]] : [])));
  return `#/${path}${search.size ? '?' : ''}${search.toString().replaceAll('%3A', ':')}`;
}

/** A link to a page at the selected time. */
export function href(path: string, params: Params = {}): string {
  const current = parse(location.hash).params;
  return format(path, { at: current.get('at'), range: current.get('range'), ...params });
}

/** Changes parameters of the current page. */
export function setParams(params: Params): void {
  const current = parse(location.hash);
  location.hash = format(current.path.join('/'), { ...Object.fromEntries(current.params), ...params });
}

export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = () => setHash(location.hash);
    update();
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, []);
  return useMemo(() => parse(hash), [hash]);
}
