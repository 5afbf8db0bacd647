import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../../src/client/client.js';
import { readInventory } from '../../src/tools/backup/inventory.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import type { BenchParts } from '../harness/parts.js';
import { runTool } from '../harness/tool-process.js';
import { firstView } from '../harness/ui-first-view.js';
import { requireAnswer } from '../past/past-steps.js';
import { DELETED_NAMESPACE, type Incident, writeRoutine } from './busy-cluster.js';

/** Limits of etcd's CPU time, in snapshots. */
const RECENT_QUESTION = 0.2;
const FIRST_PAGE = 0.4;
const ANY_COMMAND = 1.5;
const POLL_MILLIS = 250;
const MAX_FOLLOW_MILLIS = 1_800_000;
/** The page of `ui` asks for these again at this interval. */
const PAGE_PATHS = ['api/overview', 'api/activity', 'api/changes', 'api/actions'];
const PAGE_POLL_MILLIS = 2000;

interface Scene {
  readonly parts: BenchParts;
  readonly endpoint: string;
  readonly incident: Incident;
  /** An empty directory for one run. */
  readonly directory: string;
  /** Measures some work, which returns the seconds until its answer. Is called once. */
  readonly measure: (work: () => Promise<number>) => Promise<void>;
}

export interface Row {
  readonly title: string;
  /** The target for etcd's CPU time, in snapshots. */
  readonly most: number | undefined;
  readonly run: (scene: Scene) => Promise<void>;
}

/** The unit of the other rows. */
export const SNAPSHOT_ROW: Row = {
  title: 'etcdctl snapshot save',
  most: undefined,
  run: ({ parts, endpoint, directory, measure }) => {
    const words = [...flagsOf(endpoint), 'snapshot', 'save', join(directory, 'snapshot.db')];
    return measure(async () => (await runTool(parts.tool('etcd', 'etcdctl'), words)).seconds);
  },
};

/** The follower comes last, because it adds to the history. */
export const ROWS: readonly Row[] = [
  question('history --since', RECENT_QUESTION, ({ since }) => `history --since=${since}`),
  question('history --fields --limit 20', RECENT_QUESTION, () => 'history --fields --limit=20'),
  question('history -n --actions', ANY_COMMAND, () => `history -n ${DELETED_NAMESPACE} --actions`),
  { title: 'diff --rev', most: ANY_COMMAND, run: diff },
  {
    title: 'revert --rev',
    most: RECENT_QUESTION,
    run: (scene) =>
      ask(scene, `revert --rev=${scene.incident.revision} --dry-run`, scene.incident.edited),
  },
  question('undelete -n', ANY_COMMAND, () => `undelete -n ${DELETED_NAMESPACE} --dry-run`),
  { title: 'ui, first page', most: FIRST_PAGE, run: browse },
  { title: 'doctor', most: ANY_COMMAND, run: (scene) => ask(scene, 'doctor', '') },
  { title: 'make-mirror --once', most: ANY_COMMAND, run: mirror },
  {
    title: 'backup run',
    most: ANY_COMMAND,
    run: (scene) => scene.measure(() => secondsOf(scene, ['backup', 'run', ...storeFlags(scene)])),
  },
  { title: 'backup follow, five minutes behind', most: ANY_COMMAND, run: follow },
];

/** A question whose answer names the deleted namespace. */
function question(title: string, most: number, lineOf: (incident: Incident) => string): Row {
  return { title, most, run: (scene) => ask(scene, lineOf(scene.incident), DELETED_NAMESPACE) };
}

/** @param answer is required in the output, because a command without an answer is cheap too */
function ask(
  { parts, endpoint, measure }: Scene,
  line: string,
  answer: string,
  exitCode = 0,
): Promise<void> {
  const { command, args } = parts.tool('ours', 'etcdkit');
  return measure(async () => {
    const started = performance.now();
    await requireAnswer(command, [...args, ...line.split(' '), ...flagsOf(endpoint)], {
      answer,
      exitCode,
    });
    return (performance.now() - started) / 1000;
  });
}

function diff(scene: Scene): Promise<void> {
  const { revision, edited } = scene.incident;
  // The exit code says that there is a difference.
  return ask(scene, `diff --rev=${revision - 1}`, edited, 1);
}

/** The page stays open for `--seconds`, because its server goes on reading after the first view. */
function browse({ parts, endpoint, measure }: Scene): Promise<void> {
  const whileOpen = async (get: (path: string) => Promise<void>): Promise<void> => {
    const end = performance.now() + parts.options.seconds * 1000;
    do {
      await Promise.all(PAGE_PATHS.map(get));
      await sleep(PAGE_POLL_MILLIS);
    } while (performance.now() < end);
  };
  const program = parts.tool('ours', 'etcdkit');
  return measure(async () => (await firstView(program, flagsOf(endpoint), { whileOpen })).seconds);
}

async function mirror(scene: Scene): Promise<void> {
  const destination = await scene.parts.create('etcd', 'mirror', ['--unsafe-no-fsync']);
  try {
    await destination.start();
    const words = ['make-mirror', `127.0.0.1:${destination.port}`, '--prefix=/registry/', '--once'];
    await scene.measure(() => secondsOf(scene, words));
  } finally {
    await scene.parts.end(destination);
  }
}

/** Measures a follower until it has stored the changes since the last backup. */
async function follow(scene: Scene): Promise<void> {
  const { parts, endpoint, directory, measure } = scene;
  const { objects } = parts.options;
  await secondsOf(scene, ['backup', 'run', ...storeFlags(scene)]);
  using client = new Client({ endpoints: endpoint });
  await writeRoutine(client, objects, Math.ceil(objects / 2), () => Date.now());
  const revision = (await client.kv.range({ key: '/' })).header?.revision ?? 0;
  const store = await openStore(directory);
  const { command, args } = parts.tool('ours', 'etcdkit');
  const words = ['backup', 'follow', '--interval=2s', '--quiet', ...storeFlags(scene)];
  await measure(async () => {
    const started = performance.now();
    const child = spawn(command, [...args, ...words, ...flagsOf(endpoint)], {
      stdio: ['ignore', 'ignore', 'inherit'],
      timeout: MAX_FOLLOW_MILLIS,
    });
    const ended = once(child, 'exit');
    try {
      while (!(await readInventory(store)).chains.some(({ end }) => end.revision >= revision)) {
        if (await Promise.race([ended, sleep(POLL_MILLIS)])) throw new Error('the follower ended');
      }
      return (performance.now() - started) / 1000;
    } finally {
      child.kill();
      await ended;
    }
  });
}

async function secondsOf({ parts, endpoint }: Scene, words: readonly string[]): Promise<number> {
  return (await runTool(parts.tool('ours', 'etcdkit'), [...words, ...flagsOf(endpoint)])).seconds;
}

function flagsOf(endpoint: string): string[] {
  return [`--endpoints=${endpoint}`, '--command-timeout=10m', '--dial-timeout=20s'];
}

function storeFlags({ directory }: Scene): string[] {
  return [`--to=${directory}`, '--compression=zstd'];
}
