import { type FunctionComponent, render } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Overview } from './api.js';
import { ChangesView } from './changes-view.js';
import { HealthView } from './health-view.js';
import { KeysView } from './keys-view.js';
import { Loaded, Problem } from './parts.js';
import type { Query } from './query.js';
import { linkTo, useRoute, type ViewProps } from './route.js';
import { SpaceView } from './space-view.js';
import { printable } from './text.js';
import { useAnswer } from './use-answer.js';

/*
 * The entry point of the page that `etcdkit ui` serves to the browser. It draws the header, polls
 * the server for the overview of the source, and shows the view that the URL names.
 */

const POLL_MILLIS = 2000;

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
  const [polls, setPolls] = useState(0);
  const [isPaused, setPaused] = useState(false);
  useEffect(() => {
    const poll = () => !isPaused && !document.hidden && setPolls((count) => count + 1);
    const timer = setInterval(poll, POLL_MILLIS);
    return () => clearInterval(timer);
  }, [isPaused]);
  const answer = useAnswer('overview', {}, polls);
  const { data: overview } = answer;
  const views = overview?.kind === 'logs' ? [HEALTH_VIEW] : VIEWS;
  const [shown, title, View] = views.find(([path]) => path === view) ?? views[0] ?? FIRST_VIEW;
  useEffect(() => {
    document.title = `${title} · ${printable(overview?.name ?? '')} · etcdkit`;
  }, [title, overview?.name]);
  // The tab Changes returns to the period that was last shown, which at first is that of `--since`.
  const period = useRef<Query>({});
  if (shown === 'changes') period.current = { from: query.from, to: query.to };
  const isDisconnected = answer.failure !== undefined || overview?.failure !== undefined;
  return (
    <>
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
          <button
            type="button"
            class={isPaused || isDisconnected ? 'pulse' : 'pulse live'}
            onClick={() => setPaused(!isPaused)}
          >
            {isPaused ? 'Resume' : 'Pause'}
          </button>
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
    </>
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

render(<Page />, document.body.appendChild(document.createElement('div')));
