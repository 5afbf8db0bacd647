import { QueryClientProvider } from '@tanstack/preact-query';
import { type FunctionComponent, render } from 'preact';
import { useEffect, useReducer, useRef, useState } from 'preact/hooks';
import type { Overview } from './api.js';
import { ChangesView } from './changes-view.js';
import { keepFocus } from './focus.js';
import { HealthView } from './health-view.js';
import { KeysView } from './keys-view.js';
import { Loaded, Problem, useNow } from './parts.js';
import type { Query } from './query.js';
import { linkTo, useRoute, type ViewProps } from './route.js';
import { SpaceView } from './space-view.js';
import { printable } from './text.js';
import { LAG_MILLIS, PollContext, queryClient, usePoll } from './use-answer.js';

/*
 * The entry point of the page that `etcdkit ui` serves to the browser. It draws the header, polls
 * the server for the overview of the source, and shows the view that the URL names.
 */

type View = readonly [path: string, title: string, FunctionComponent<ViewProps>];
const FIRST_VIEW: View = ['changes', 'Changes', ChangesView];
const HEALTH_VIEW: View = ['health', 'Health', HealthView];
const VIEWS: readonly View[] = [
  FIRST_VIEW,
  ['keys', 'Keys', KeysView],
  ['space', 'Space', SpaceView],
  HEALTH_VIEW,
];
const KINDS: Readonly<Record<Overview['kind'], string>> = {
  cluster: 'Cluster',
  file: 'File',
  backup: 'Backup',
  directory: 'Data directory',
  logs: 'Logs or metrics',
};

function Page() {
  const { view, query } = useRoute();
  const [isPaused, setPaused] = useState(false);
  const [stalePanes, countStale] = useReducer((count: number, added: number) => count + added, 0);
  const { answer, poll } = usePoll(view, isPaused, countStale);
  const { data: overview } = answer;
  const views = overview?.kind === 'logs' ? [HEALTH_VIEW] : VIEWS;
  const [shown, title, View] = views.find(([path]) => path === view) ?? views[0] ?? FIRST_VIEW;
  useEffect(() => {
    document.title = `${title} · ${printable(overview?.name ?? '')} · etcdkit`;
  }, [title, overview?.name]);
  // The tab Changes returns to the period that was last shown, which at first is that of `--since`.
  const period = useRef<Query>({});
  if (shown === 'changes') period.current = { from: query.from, to: query.to };
  const isCurrent = stalePanes === 0 && poll.failedAt < poll.polledAt;
  return (
    <PollContext.Provider value={poll}>
      <header>
        <h1>etcdkit</h1>
        <nav class="views" aria-label="Views">
          {views.map(([path, name]) => (
            <a
              key={path}
              href={linkTo(path, path === 'changes' ? period.current : {})}
              aria-current={path === shown && 'page'}
            >
              {name}
            </a>
          ))}
        </nav>
        {overview && <SourceFacts overview={overview} />}
        {overview?.kind === 'cluster' && (
          <Pulse
            isPaused={isPaused}
            confirmedAt={isCurrent ? poll.polledAt : undefined}
            onClick={() => setPaused(!isPaused)}
          />
        )}
      </header>
      <main>
        <Loaded answer={answer}>
          {(overview) => (
            <>
              <Warnings overview={overview} />
              <View overview={overview} query={query} />
            </>
          )}
        </Loaded>
      </main>
    </PollContext.Provider>
  );
}

interface PulseProps {
  readonly isPaused: boolean;
  /** When a poll found all that is shown to be current. Undefined if the last one did not. */
  readonly confirmedAt: number | undefined;
  readonly onClick: () => void;
}

/** The button that pauses the page. Its dot is green only while all that is shown is current. */
function Pulse({ isPaused, confirmedAt = 0, onClick }: PulseProps) {
  // A cluster that hangs makes the poll hang too, so the dot has its own clock.
  const isLive = useNow() - confirmedAt < LAG_MILLIS && !isPaused;
  return (
    <button
      type="button"
      class={isLive ? 'pulse live' : 'pulse'}
      title={isLive ? 'All that is shown is current' : 'Some of what is shown may be outdated'}
      onClick={onClick}
    >
      {isPaused ? 'Resume' : 'Pause'}
    </button>
  );
}

function SourceFacts({ overview }: { readonly overview: Overview }) {
  const { kind, name, revisions, progress, showsSecrets } = overview;
  return (
    <p class="facts">
      {progress !== undefined && <span>reading {Math.floor(100 * progress)}%</span>}
      <span>
        {KINDS[kind]} <strong>{printable(name)}</strong>
      </span>
      {revisions && <span>revision {revisions.current}</span>}
      <span>read-only</span>
      {showsSecrets && <span class="badge deleted">Secrets are shown</span>}
    </p>
  );
}

function Warnings({ overview }: { readonly overview: Overview }) {
  const { failure, damage, missing, notices } = overview;
  const banners = [
    ['bad', 'The source is damaged. What is shown may be incomplete or wrong.', damage],
    ['warning', 'What is shown may be incomplete.', missing],
    ['warning', '', notices],
  ] as const;
  return (
    <>
      {failure && (
        <Problem failure={{ ...failure, message: `The keys cannot be read: ${failure.message}` }} />
      )}
      {banners.map(
        ([level, title, lines]) =>
          lines.length > 0 && (
            <div class={`banner ${level}`} role="status" key={title}>
              <strong>{title}</strong>
              {lines.map((line) => (
                <div key={line}>{printable(line)}</div>
              ))}
            </div>
          ),
      )}
    </>
  );
}

keepFocus();
render(
  <QueryClientProvider client={queryClient}>
    <Page />
  </QueryClientProvider>,
  document.body.appendChild(document.createElement('div')),
);
