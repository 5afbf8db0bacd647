import { useEffect, useState } from 'preact/hooks';
import type { Overview } from './api.js';
import { formatQuery, parseQuery, type Query } from './query.js';

/*
 * Routing for the page of `etcdkit ui`. The view and all that the user has chosen in it are kept in
 * the URL, as in `#/keys?key=/app/color`, so that links, reloading and the Back button work.
 */

/** The part of the URL after `#`. */
interface Route {
  readonly view: string;
  readonly query: Query;
}

export interface ViewProps {
  readonly overview: Overview;
  readonly query: Query;
}

function currentRoute(): Route {
  const [, view = '', query = ''] = /^#\/(\w*)\??(.*)$/s.exec(location.hash) ?? [];
  return { view, query: parseQuery(query) };
}

export function useRoute(): Route {
  const [route, setRoute] = useState(currentRoute);
  useEffect(() => {
    const update = () => setRoute(currentRoute());
    addEventListener('hashchange', update);
    update();
    return () => removeEventListener('hashchange', update);
  }, []);
  return route;
}

export function linkTo(view: string, query: Query = {}): string {
  const text = formatQuery(query);
  return `#/${view}${text === '' ? '' : `?${text}`}`;
}

/** Returns the link to the current view with some parameters changed. */
export function linkWith(changed: Query): string {
  const { view, query } = currentRoute();
  return linkTo(view || 'changes', { ...query, ...changed });
}

/**
 * Goes to the current view with some parameters changed.
 * @param replaces whether the new URL replaces the current one in the browser's history
 */
export function navigate(changed: Query, replaces = false): void {
  if (replaces) location.replace(linkWith(changed));
  else location.assign(linkWith(changed));
}
