import { useEffect, useRef, useState } from 'preact/hooks';
import type { Answers, Failure } from './api.js';
import { formatQuery, type Query } from './query.js';

const STOPPED: Failure = {
  message: 'etcdkit ui does not answer.',
  hint: 'If it has exited, start it again and open the new address.',
};

/**
 * The state of a request. Neither field is set until the server answers. If fetching again fails,
 * `failure` is set and `data` keeps the earlier answer.
 */
export interface Answer<Data> {
  readonly data?: Data | undefined;
  readonly failure?: Failure | undefined;
}

async function ask<Data>(url: string, signal: AbortSignal): Promise<Answer<Data>> {
  try {
    const response = await fetch(url, { signal });
    if (response.status === 403) return { failure: STOPPED };
    return response.ok ? { data: await response.json() } : { failure: await response.json() };
  } catch {
    return { failure: STOPPED };
  }
}

/**
 * The hook with which all views of `etcdkit ui` fetch data from the server. When the query changes,
 * the old answer disappears at once, so it is never shown for the wrong parameters. When only the
 * version changes, the old answer stays until the new one arrives.
 * @param query if undefined, nothing is fetched
 * @param version any value. When it changes, the query is sent again, after the request in flight
 *   has ended.
 */
export function useAnswer<Path extends keyof Answers>(
  path: Path,
  query: Query | undefined,
  version?: unknown,
): Answer<Answers[Path]> {
  const url = query && `api/${path}?${formatQuery(query)}`;
  const [state, setState] = useState<Answer<Answers[Path]> & { url?: string; version?: unknown }>(
    {},
  );
  const inFlight = useRef<AbortController | undefined>(undefined);
  // Cancel the request in flight when the URL changes or the component is removed.
  useEffect(
    () => () => {
      inFlight.current?.abort();
      inFlight.current = undefined;
    },
    [url],
  );
  useEffect(() => {
    const isAnswered = state.url === url && state.version === version;
    if (url === undefined || isAnswered || inFlight.current !== undefined) return;
    const controller = new AbortController();
    inFlight.current = controller;
    void ask<Answers[Path]>(url, controller.signal).then((answer) => {
      if (controller.signal.aborted) return;
      inFlight.current = undefined;
      setState((old) => ({
        data: old.url === url ? old.data : undefined,
        ...answer,
        url,
        version,
      }));
    });
  }, [url, version, state]);
  return url !== undefined && state.url === url ? state : {};
}
