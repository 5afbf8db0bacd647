import { QueryClient, useQuery } from '@tanstack/preact-query';
import { createContext } from 'preact';
import { useContext, useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import type { Answers, Failure, Kept, Overview } from './api.js';
import { formatQuery, type Query } from './query.js';

/*
 * How every pane of `etcdkit ui` gets its data and keeps it current.
 *
 * Only the overview is polled. It names the state of the source: which history it has, and how far
 * that has got. Every other answer belongs to the state in which it was asked for, and each poll
 * decides whether to ask again. A hidden or paused page does not poll, so it asks for nothing.
 *
 * A pane only declares what its answer costs, and shows it with `Loaded` (`parts.tsx`):
 *
 *   useAnswer('value', query)                       asked for again at each change of the source
 *   useAnswer('level', query, { cost: 'paced' })    the same, with pauses that grow with its cost
 *   useAnswer('search', query, { cost: 'dear' })    shows its age and a button instead
 *   useAnswer('space', query, { cost: 'kept' })     the server keeps it, and says if it is outdated
 *   useAnswer('value', query, { isPast: true })     new revisions do not concern it
 *
 * In all cases an answer disappears when the history is replaced, as by a restore, and a failure is
 * tried again. While a pane shows a failure or an outdated answer, the page's dot is not green.
 */

const POLL_MILLIS = 2000;
/** Pauses keep a paced or a failing request to this fraction of the elapsed time. */
const PACED_SHARE = 0.05;
/** A paced answer that took longer than this counts as dear. */
const DEAR_MILLIS = 5000;
/** Each failure in a row doubles the pause. This is the longest, unless the answer is dear. */
const MAX_RETRY_MILLIS = 30_000;
/** An answer that renews itself may lag by this much before it counts as outdated. */
export const LAG_MILLIS = 2.5 * POLL_MILLIS;

const STOPPED: Failure = {
  message: 'etcdkit ui does not answer.',
  hint: 'If it has exited, start it again and open the new address.',
};

/** Changes with each load of the page and each refresh by the user. See `measurement.ts`. */
let wish = Math.random();

interface Renewal {
  /** Default: cheap. */
  readonly cost?: 'cheap' | 'paced' | 'dear' | 'kept';
  /** Whether only `version` outdates the answer, as if it is about revisions that are over. */
  readonly isPast?: boolean;
  /** When this changes, the answer is asked for again at once, whatever it costs. */
  readonly version?: string | number | undefined;
}

/**
 * The state of a request. Neither `data` nor `failure` is set until the server answers. If asking
 * again fails, `data` keeps the earlier answer.
 */
export interface Answer<Data> {
  readonly data?: Data | undefined;
  readonly failure?: Failure | undefined;
  /** When `data` was asked for. */
  readonly askedAt?: number | undefined;
  /** Whether the source may no longer be as `data` says. */
  readonly isOutdated?: boolean;
  readonly isAsking: boolean;
  refresh(): void;
}

/** What the last poll has found. */
interface Poll {
  readonly overview: Overview | undefined;
  readonly polledAt: number;
  /** The last time at which a poll found the keys unreadable. */
  readonly failedAt: number;
  /** Adds to the number of panes that show a failure or an outdated answer. */
  readonly countStale: (added: number) => void;
}

export const PollContext = createContext<Poll | undefined>(undefined);

export const queryClient = new QueryClient({
  defaultOptions: {
    queries: {
      // The server is on loopback, which also works while the browser is offline.
      networkMode: 'always',
      // An answer is kept only while a pane shows it.
      gcTime: 0,
      refetchOnWindowFocus: false,
    },
  },
});

/**
 * The outcome of the last request. A failure is a part of it and is not thrown, because the library
 * forgets an error while it tries again, and the pane would flicker.
 */
interface Outcome<Data> extends Pick<Answer<Data>, 'data' | 'failure' | 'askedAt'> {
  /** Whether the request itself is wrong, so that only another state can help. */
  readonly isRefused?: boolean;
  /** How many requests in a row have failed. */
  readonly failures: number;
  readonly startedAt: number;
  readonly endedAt: number;
}

async function ask<Data>(
  url: string,
  signal: AbortSignal,
  last: Outcome<Data> | undefined,
): Promise<Outcome<Data>> {
  const startedAt = Date.now();
  const failed = (failure: Failure) => ({ data: last?.data, askedAt: last?.askedAt, failure });
  const read = async (response: Response) => {
    if (response.status === 403) return failed(STOPPED);
    if (response.ok) return { data: await response.json(), askedAt: startedAt };
    return { ...failed(await response.json()), isRefused: response.status === 400 };
  };
  const outcome = await fetch(url, { signal })
    .then(read)
    .catch(() => failed(STOPPED));
  const failures = 'failure' in outcome ? (last?.failures ?? 0) + 1 : 0;
  return { ...outcome, failures, startedAt, endedAt: Date.now() };
}

/** Polls the overview. The page passes `poll` on to the panes in {@link PollContext}. */
export function usePoll(view: string, isPaused: boolean, countStale: Poll['countStale']) {
  type Polled = Outcome<Overview>;
  const { data, isFetching, refetch } = useQuery<Polled>({
    queryKey: ['overview'],
    queryFn: ({ queryKey, signal }) =>
      ask(
        `api/overview?${formatQuery({ view })}`,
        signal,
        queryClient.getQueryData<Polled>(queryKey),
      ),
    enabled: !isPaused,
    refetchInterval: POLL_MILLIS,
    refetchOnWindowFocus: true,
  });
  const failedAt = useRef(0);
  const { data: overview, failure, endedAt: polledAt = 0 } = data ?? {};
  if (failure ?? overview?.failure) failedAt.current = polledAt;
  const answer: Answer<Overview> = { ...data, isAsking: isFetching, refresh: () => void refetch() };
  const poll: Poll = { overview, polledAt, failedAt: failedAt.current, countStale };
  return { answer, poll };
}

/**
 * Asks the server, and keeps the answer current. When the query changes, the old answer disappears
 * at once, so it is never shown for the wrong parameters.
 * @param query if undefined, nothing is asked
 */
export function useAnswer<Path extends keyof Answers>(
  path: Path,
  query: Query | undefined,
  { cost = 'cheap', isPast = false, version }: Renewal = {},
): Answer<Answers[Path]> {
  const poll = useContext(PollContext);
  if (poll?.overview === undefined) throw new Error('a pane needs the overview');
  const { overview, polledAt, failedAt, countStale } = poll;
  const url = query && `api/${path}?${formatQuery(query)}`;
  const isKept = cost === 'kept';
  const state = isPast || isKept ? '' : JSON.stringify([overview.revisions, overview.storage]);
  type Stamped = Outcome<Answers[Path]> & Pick<Renewal, 'version'> & { readonly state: string };
  const {
    data: last,
    isFetching,
    refetch,
  } = useQuery<Stamped>({
    queryKey: [overview.history, url],
    queryFn: async ({ queryKey, signal }) => {
      const before = queryClient.getQueryData<Stamped>(queryKey);
      const asked = isKept ? `${url}&wish=${wish}` : (url ?? '');
      return { ...(await ask(asked, signal, before)), state, version };
    },
    enabled: url !== undefined,
  });
  const askAgain = (): void => void refetch({ cancelRefetch: false });
  const refresh = (): void => {
    if (isKept) wish = Math.random();
    askAgain();
  };

  const took = last ? last.endedAt - last.startedAt : 0;
  const isDear = cost === 'dear' || (cost === 'paced' && took > DEAR_MILLIS);
  const isReadable = failedAt < polledAt;
  const isBehind = last !== undefined && (last.state !== state || last.version !== version);
  const isDue = (): boolean => {
    if (last === undefined || document.hidden) return false;
    if (last.version !== version) return true;
    const waited = polledAt - last.endedAt;
    if (last.failure && !last.isRefused) {
      const isBack = isReadable && failedAt >= last.startedAt;
      const pause = Math.max(took / PACED_SHARE, POLL_MILLIS / 2) * 2 ** (last.failures - 1);
      return isBack || waited > Math.min(pause, isDear ? Infinity : MAX_RETRY_MILLIS);
    }
    if (isKept) return waited > 0;
    if (!isBehind || !isReadable || isDear) return false;
    return cost === 'cheap' || waited > took / PACED_SHARE;
  };
  useEffect(() => {
    if (!isFetching && isDue()) askAgain();
  }, [polledAt, version, isFetching]);

  const confirmedAt = useRef(0);
  if (!isBehind) confirmedAt.current = polledAt;
  const lag = polledAt - Math.max(confirmedAt.current, last?.askedAt ?? 0);
  const kept = isKept ? (last?.data as Kept | undefined) : undefined;
  const isKeptTooLong = kept?.isOutdated === true && kept.ageMillis > LAG_MILLIS;
  const isOutdated =
    last?.failure !== undefined || isKeptTooLong || (isBehind && (isDear || lag > LAG_MILLIS));
  const isStale = isOutdated && !last?.isRefused;
  useLayoutEffect(() => {
    if (!isStale) return undefined;
    countStale(1);
    return () => countStale(-1);
  }, [isStale]);
  const { data, failure } = last ?? {};
  const askedAt = last?.askedAt && last.askedAt - (kept?.ageMillis ?? 0);
  return { data, failure, askedAt, isOutdated, isAsking: isFetching, refresh };
}

/** Asks again for all that the page shows. */
export function refreshAll(): void {
  void queryClient.refetchQueries({ type: 'active' });
}
