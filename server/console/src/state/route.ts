// The URL fragment, such as `#/nodes/mysql/db_1?at=2026-03-01T03:12:00Z&range=900`, holds the page and the time.

import { useEffect, useMemo, useState } from 'preact/hooks';

export interface Route {
  path: string[];
  params: URLSearchParams;
}

/** Null or an empty string removes a parameter. */
type Params = Record<string, string | null>;

/** Unlike `decodeURIComponent`, this accepts malformed escapes. */
const decode = (segment: string) =>
  new URLSearchParams(`s=${segment.replace(/[&+]/g, encodeURIComponent)}`).get('s') ?? '';

function parse(hash: string): Route {
  const [, path = '', search = ''] = /^#?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  const params = new URLSearchParams(search);
  // Alerts link to a finding on the Overview.
  if (path === '/overview' && params.has('finding')) return { path: ['incident'], params };
  return { path: path.split('/').filter(Boolean).map(decode), params };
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

export const statementPath = (digest: string) => `statements/${encodeURIComponent(digest)}`;
export const tablePath = (table: string) => `tables/${encodeURIComponent(table)}`;

/** A link to the current page with changed parameters. */
export function withParams(params: Params): string {
  const { path, params: current } = parse(location.hash);
  return format(path.map(encodeURIComponent).join('/'), { ...Object.fromEntries(current), ...params });
}

export function setParams(params: Params): void {
  location.hash = withParams(params);
}

/** Changes the URL without adding to the browser's history or rendering again. */
function replaceParams(params: Params): void {
  history.replaceState(history.state, '', withParams(params));
}

/** Returns a parameter, and removes it from the URL. */
export function takeParam(name: string): string | null {
  const value = parse(location.hash).params.get(name);
  if (value !== null) replaceParams({ [name]: null });
  return value;
}

/** State that is kept in the URL without adding to the browser's history, such as a filter or a sort order. */
export function useParam(name: string): [string, (value: string) => void] {
  const [value, setValue] = useState(() => parse(location.hash).params.get(name) ?? '');
  useEffect(() => {
    const update = () => setValue(parse(location.hash).params.get(name) ?? '');
    update();
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, [name]);
  const change = (next: string) => {
    setValue(next);
    replaceParams({ [name]: next });
  };
  return [value, change];
}

/** A parameter that is one of the keys of `options`. */
export function useChoice<Key extends string>(
  name: string,
  options: Record<Key, string>,
  initial: NoInfer<Key>,
): [Key, (value: Key) => void] {
  const [value, setValue] = useParam(name);
  return [Object.hasOwn(options, value) ? (value as Key) : initial, (next) => setValue(next === initial ? '' : next)];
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
