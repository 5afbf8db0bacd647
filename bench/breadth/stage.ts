import { cpSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { errorMessage } from '../../src/base/errors.js';
import { shellWord } from '../../src/base/shell-word.js';
import { FILL_FLAGS } from '../data/fill.js';
import type { BenchParts } from '../harness/parts.js';
import { type Opening, withRestoredEtcd } from '../harness/restored-etcd.js';
import type { ServerProcess } from '../harness/server-process.js';
import { printed, Shell, type ShellOptions, type ShellRun } from '../harness/shell.js';
import { revisionsOf } from './data-set.js';
import type { Outcome } from './gaps.js';
import type { Row } from './row.js';

/** Its ticks are etcd's own, because quicker ones would add to the CPU time of every row. */
const CLUSTER_FLAGS = ['--unsafe-no-fsync'];

type Variables = Readonly<Record<string, string>>;

/** Runs rows on one data set, with the servers that they need. */
export class Stage {
  readonly #parts: BenchParts;
  readonly #directory: string;
  readonly #out: string;
  readonly #shell: Shell;
  /** By command. The rows of several sources have the same peer. */
  readonly #peers = new Map<string, Outcome>();
  #opening: Opening | undefined;
  #cluster: ServerProcess | undefined;

  /** @param library the command line that starts `library-call.ts` */
  constructor(parts: BenchParts, directory: string, library: readonly string[]) {
    this.#parts = parts;
    this.#directory = directory;
    this.#out = join(directory, 'out');
    const call = `library() { ${library.map(shellWord).join(' ')} "$@"; }`;
    this.#shell = new Shell(parts, directory, call);
  }

  ours(row: Row): Promise<Outcome> {
    return this.#measure(row, row.command);
  }

  async peer(row: Row, command: string): Promise<Outcome> {
    const outcome = this.#peers.get(command) ?? (await this.#measure(row, command));
    this.#peers.set(command, outcome);
    if (!row.isRestoredForPeer || outcome.kind === 'failed') return outcome;
    this.#opening ??= await withRestoredEtcd(
      this.#parts,
      this.#shell,
      'new.db',
      async (_, opening) => opening,
    );
    return { ...outcome, cpuSeconds: outcome.cpuSeconds + this.#opening.cpuSeconds };
  }

  async close(): Promise<void> {
    await this.#end(this.#cluster);
    this.#cluster = undefined;
    rmSync(this.#out, { recursive: true, force: true });
  }

  async #measure(row: Row, command: string): Promise<Outcome> {
    rmSync(this.#out, { recursive: true, force: true });
    mkdirSync(this.#out);
    const cluster = this.#cluster ?? (await this.#startCluster());
    const needsEmpty = row.isOnEmpty || command.includes('$EMPTY');
    const empty = needsEmpty ? await this.#parts.create('etcd', 'empty', FILL_FLAGS) : undefined;
    try {
      await empty?.start();
      const variables = {
        ...revisionsOf(this.#directory),
        ...(empty && { EMPTY: empty.endpoint }),
        CLUSTER: cluster.endpoint,
        ETCDCTL_ENDPOINTS: ((row.isOnEmpty && empty) || cluster).endpoint,
        EDITOR: 'sed -i s/value/edited/',
        // A row must not find the contexts or the remembered stores of another.
        XDG_CONFIG_HOME: join(this.#out, 'config'),
        XDG_STATE_HOME: join(this.#out, 'state'),
      };
      if (row.before !== undefined) await this.#shell.succeed(row.before, { variables });
      const serverSeconds = (): number => cluster.cpuSeconds() + (empty?.cpuSeconds() ?? 0);
      const before = serverSeconds();
      const until = untilOf(row, variables);
      const { limits } = this.#parts.options;
      const script = until === undefined ? `{ ${command}; } | wc -c` : command;
      const run = await this.#shell.run(script, { variables, limits, until });
      return outcomeOf(row, run, until !== undefined, serverSeconds() - before);
    } catch (error) {
      return { kind: 'failed', reason: errorMessage(error) };
    } finally {
      await this.#end(empty);
      if (row.spoils) await this.close();
    }
  }

  async #startCluster(): Promise<ServerProcess> {
    const server = await this.#parts.create('etcd', 'breadth', CLUSTER_FLAGS);
    this.#cluster = server;
    cpSync(join(this.#directory, 'dir'), server.dataDirectory, { recursive: true });
    await server.start();
    // The member still has the peer URL of the run that made the data.
    await this.#shell.succeed(
      `etcdctl member update $(etcdctl member list | cut -d, -f1) --peer-urls ${server.peerUrl}`,
      { variables: { ETCDCTL_ENDPOINTS: server.endpoint } },
    );
    return server;
  }

  async #end(server: ServerProcess | undefined): Promise<void> {
    if (server === undefined) return;
    await server.kill();
    await this.#parts.end(server);
  }
}

/** @param wasStopped whether the command has done its work and then got a signal */
export function outcomeOf(
  { answers = [] }: Pick<Row, 'answers'>,
  { cutOff, code, output, errors, cpuSeconds, peak }: Omit<ShellRun, 'seconds'>,
  wasStopped: boolean,
  clusterSeconds: number,
): Outcome {
  const cost = { cpuSeconds, peak, clusterSeconds };
  if (cutOff !== undefined) return { kind: 'cut off', limit: cutOff, ...cost };
  // An error may have the exit code of an answer, but prints nothing. `output` counts the bytes.
  const isAnswer = code === 0 || (code !== null && answers.includes(code) && output !== '0');
  if (isAnswer || wasStopped) return { kind: 'done', ...cost };
  return { kind: 'failed', reason: `exit ${code}: ${errors}` };
}

function untilOf({ until, routes }: Row, variables: Variables): ShellOptions['until'] {
  const expand = (text: string): string =>
    text.replace(/\$([A-Z]+)/g, (whole, name: string) => variables[name] ?? whole);
  if (routes !== undefined) return (output) => visit(output, routes.map(expand));
  if (until === undefined) return undefined;
  return async (output) => void (await printed(output, expand(until)));
}

/** Asks `ui`, whose first line is its URL, for one route after another. */
async function visit(output: Readable, routes: readonly string[]): Promise<void> {
  const url = (await printed(output, '\n')).trim();
  for (const route of routes) {
    const response = await fetch(`${url}api/${route}`);
    const body = await response.text();
    if (!response.ok) throw new Error(`${route}: ${body}`);
  }
}
