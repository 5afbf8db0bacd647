import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { PairFiles } from '../src/protocol/tls/server/self-signed.js';
import { ageingFigures } from './ageing/ageing-bench.js';
import { BackupBench } from './backup/backup-bench.js';
import { includedFilesFigures } from './backup/included-files-bench.js';
import { WindowBench } from './backup/window-bench.js';
import { breadthFigures } from './breadth/breadth-bench.js';
import { ClusterBench } from './cluster/cluster-bench.js';
import {
  replayFigures,
  stalledSnapshotFigures,
  steadyFigures,
} from './cluster/cluster-traffic-bench.js';
import { CommandBench } from './commands/command-bench.js';
import { everydayFigures } from './commands/everyday-bench.js';
import { execFigures } from './commands/exec-bench.js';
import { findFigures } from './commands/find-bench.js';
import { prometheusFigures } from './doctor/prometheus-bench.js';
import { serverLogFigures } from './doctor/server-log-bench.js';
import { type Figure, plainFigure, rateFigure } from './figures/results.js';
import { FilesBench } from './files/files-bench.js';
import { OfflineBench } from './files/offline-bench.js';
import { questionFigures } from './files/questions-bench.js';
import { storedStateFigures } from './files/stored-state-bench.js';
import { footprintFigures } from './footprint/footprint-bench.js';
import { openPageFigures } from './footprint/open-page-bench.js';
import { createCertificate, enableAuth } from './harness/access.js';
import { runLoad } from './harness/load-process.js';
import type { BenchOptions, ServerKind } from './harness/options.js';
import type { BenchParts } from './harness/parts.js';
import { MEBIBYTE } from './harness/rounds.js';
import { ServerProcess, type ServerProgram } from './harness/server-process.js';
import type { ToolName } from './harness/tool-process.js';
import { verifySemantics } from './harness/verify.js';
import type { LoadResult } from './load/job.js';
import { pastFigures } from './past/past-bench.js';
import { FairBench } from './server/fair-bench.js';
import { FlagBench } from './server/flag-bench.js';
import { followFigures } from './server/follow-bench.js';
import { goClientFigures } from './server/go-client-bench.js';
import { largeFigures } from './server/large-bench.js';
import { listFigures } from './server/list-bench.js';
import {
  cacheWarmUp,
  fillLoad,
  grantLoad,
  type Load,
  largePuts,
  RATE_WORKLOADS,
  type RateWorkload,
  WORKLOAD_GROUPS,
} from './server/workloads.js';

/** Pause before each run, so that background work of the previous run does not affect it. */
const PAUSE_MILLIS = 500;
const MEMORY_TARGET = { most: 0.7 };
const RESTART_TARGET = { most: 0.6 };

/** The programs that the benchmark starts. */
export interface BenchPrograms {
  /** The program that generates the load. */
  readonly loadProgram: string;
  /** Our server, as a script for Node.js. */
  readonly ourProgram: string;
  /** The directory with our etcdctl, etcdutl and etcdkit. */
  readonly ourTools: string;
  /** The script that calls a function of `etcdkit/tools`. */
  readonly libraryCall: string;
  /** The script that measures the heap of one of our programs from within. */
  readonly heapProbe: string;
}

/** Runs the workloads and collects the figures. In each round the servers take turns. */
export class Bench {
  readonly #options: BenchOptions;
  readonly #programs: BenchPrograms;
  readonly #progress: (text: string) => void;
  readonly #directory: string;
  readonly #servers = new Set<ServerProcess>();
  readonly #clusterRates: ClusterBench;
  readonly #parts: BenchParts;
  readonly #flags: FlagBench;
  readonly #fairness: FairBench;
  readonly #files: FilesBench;
  readonly #backups: BackupBench;
  readonly #window: WindowBench;
  readonly #offline: OfflineBench;
  readonly #commands: CommandBench;
  readonly #failures: string[] = [];
  #tls: PairFiles | undefined;

  constructor(options: BenchOptions, programs: BenchPrograms, progress: (text: string) => void) {
    this.#options = options;
    this.#programs = programs;
    this.#progress = progress;
    mkdirSync(options.directory, { recursive: true });
    this.#directory = mkdtempSync(join(options.directory, 'etcdkit-bench-'));
    this.#clusterRates = new ClusterBench({
      options,
      directory: this.#directory,
      progress,
      program: (kind, label) => this.#program(kind, label),
      runLoad: (job) => runLoad(programs.loadProgram, job),
      attempt: (what, work) => this.#attempt(what, work),
      pause,
    });
    const parts: BenchParts = {
      options,
      directory: this.#directory,
      progress,
      create: (kind, label, flags = [], nodeFlags = []) =>
        this.#create(kind, label, { flags, nodeFlags }),
      createWithTls: (kind, label) => this.#create(kind, label, this.#certificate()),
      createJoining: (kind, joins, flags) => this.#create(kind, 'joining', { flags, joins }),
      end: (server) => this.#end(server),
      tool: (kind, name) => this.#tool(kind, name),
      load: (server, load) => this.#load(server, load),
      tryLoad: (server, load) => this.#tryLoad(server, load),
      attempt: (what, work) => this.#attempt(what, work),
      pause,
    };
    this.#parts = parts;
    this.#flags = new FlagBench(parts);
    this.#fairness = new FairBench(parts);
    this.#files = new FilesBench(parts);
    this.#backups = new BackupBench(parts);
    this.#window = new WindowBench(parts);
    this.#offline = new OfflineBench(parts);
    this.#commands = new CommandBench(parts);
  }

  /** Errors so far. The figures of a failed workload may lack a value. */
  get failures(): readonly string[] {
    return this.#failures;
  }

  async run(): Promise<Figure[]> {
    const figures: Figure[] = [];
    const { only, benchmark } = this.#options;
    if (only.includes('apiserver')) {
      const { apiserverFigures } = await import('./server/apiserver-bench.js');
      figures.push(...(await apiserverFigures(this.#parts)));
    }
    if (only.includes('go-client') && benchmark !== undefined) {
      figures.push(...(await goClientFigures(this.#parts, benchmark)));
    }
    if (only.includes('list')) figures.push(...(await listFigures(this.#parts)));
    if (only.includes('replay')) figures.push(...(await replayFigures(this.#parts)));
    for (const group of this.#groups()) figures.push(...(await this.#rates(group)));
    figures.push(...(await this.#flags.run()));
    if (only.includes('fair')) figures.push(...(await this.#fairness.run()));
    if (only.includes('light-load')) figures.push(...(await this.#clusterRates.lightLoad()));
    if (only.includes('cluster')) figures.push(...(await this.#clusterRates.run()));
    if (only.includes('million')) figures.push(...(await this.#memoryAndRestart()));
    if (only.some((name) => name === 'files' || name === 'snapshot'))
      figures.push(...(await this.#files.run()));
    if (only.includes('backup')) figures.push(...(await this.#backups.run()));
    if (only.includes('included-files')) figures.push(...(await includedFilesFigures(this.#parts)));
    if (only.includes('window')) figures.push(...(await this.#window.run()));
    if (only.includes('everyday')) figures.push(...(await everydayFigures(this.#parts)));
    if (only.includes('follow')) figures.push(...(await followFigures(this.#parts)));
    if (only.includes('offline')) figures.push(...(await this.#offline.run()));
    if (only.includes('stored-state')) figures.push(...(await storedStateFigures(this.#parts)));
    if (only.includes('past') || only.includes('fortnight'))
      figures.push(...(await pastFigures(this.#parts)));
    if (only.includes('footprint')) figures.push(...(await footprintFigures(this.#parts)));
    if (only.includes('open-page')) figures.push(...(await openPageFigures(this.#parts)));
    if (only.includes('questions')) figures.push(...(await questionFigures(this.#parts)));
    if (only.includes('breadth')) {
      const { libraryCall, ourTools } = this.#programs;
      const library = [process.execPath, libraryCall, dirname(ourTools)];
      figures.push(...(await breadthFigures(this.#parts, library)));
    }
    if (only.includes('find')) figures.push(...(await findFigures(this.#parts)));
    if (only.includes('prometheus')) figures.push(...(await prometheusFigures(this.#parts)));
    if (only.includes('server-log')) figures.push(...(await serverLogFigures(this.#parts)));
    if (only.includes('command')) figures.push(...(await this.#commands.run()));
    if (only.includes('exec')) figures.push(...(await execFigures(this.#parts)));
    if (only.includes('large')) figures.push(...(await largeFigures(this.#parts)));
    if (only.includes('stalled-snapshot'))
      figures.push(...(await stalledSnapshotFigures(this.#parts)));
    if (only.includes('steady')) figures.push(...(await steadyFigures(this.#parts)));
    if (only.includes('ageing'))
      figures.push(...(await ageingFigures(this.#parts, this.#programs.heapProbe)));
    return figures;
  }

  /** Records an error, so that the benchmark continues with the next workload. */
  async #attempt(what: string, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      const failure = `${what}: ${error instanceof Error ? error.message : String(error)}`;
      this.#failures.push(failure);
      this.#progress(failure);
    }
  }

  /** Kills all servers and removes all data. Called when this process exits for any reason. */
  abandon(): void {
    for (const server of this.#servers) server.killNow();
    this.#clusterRates.killNow();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /**
   * Groups workloads that run on the same servers. With profiling, each workload gets its own
   * servers.
   */
  #groups(): RateWorkload[][] {
    const chosen = RATE_WORKLOADS.filter(({ name }) => this.#options.only.includes(name));
    if (this.#options.profileDirectory !== undefined) return chosen.map((workload) => [workload]);
    return WORKLOAD_GROUPS.map((group) =>
      chosen.filter((workload) => workload.group === group),
    ).filter((group) => group.length > 0);
  }

  async #rates(group: readonly RateWorkload[]): Promise<Figure[]> {
    const servers = new Map<ServerKind, ServerProcess>();
    const label = group.map(({ name }) => name).join('+');
    const needs = group[0]?.group;
    for (const kind of this.#options.servers) {
      await this.#attempt(`${kind}, start for ${label}`, async () => {
        const server = await this.#create(kind, label, needs === 'tls' ? this.#certificate() : {});
        await server.start();
        await verifySemantics(server.access);
        await this.#load(server, fillLoad(this.#options.keys));
        if (needs === 'lease') await this.#load(server, grantLoad(this.#options.keys));
        if (needs === 'large') await this.#load(server, largePuts(0));
        if (needs === 'read') await this.#restart(server);
        if (needs === 'auth') server.token = await enableAuth(server.access);
        servers.set(kind, server);
      });
    }
    const figures: Figure[] = [];
    for (const workload of group) figures.push(await this.#rate(workload, servers));
    for (const server of this.#servers) await this.#end(server);
    return figures;
  }

  /**
   * Restarts a server before reads. After a burst of puts, etcd 3.4 has a large buffer of
   * uncommitted writes and copies that buffer for each read. This lowers its read rate by two
   * thirds.
   */
  async #restart(server: ServerProcess): Promise<void> {
    await server.stop();
    await server.start();
  }

  async #rate(
    workload: RateWorkload,
    servers: ReadonlyMap<ServerKind, ServerProcess>,
  ): Promise<Figure> {
    const { name, title, unit, target } = workload;
    const { seconds, keys, runs } = this.#options;
    const results = new Map<ServerKind, LoadResult[]>();
    for (const kind of servers.keys()) results.set(kind, []);
    for (let run = 0; run < runs; run++) {
      // Alternate the order, so that side effects of one run affect both servers equally.
      const order = run % 2 === 0 ? [...servers] : [...servers].reverse();
      for (const [kind, server] of order) {
        await this.#attempt(`${kind}, ${title}`, async () => {
          const load = workload.load({ seconds, keys, run });
          const warmUp = run === 0 ? cacheWarmUp(load) : undefined;
          if (workload.isCold === true) await this.#restart(server);
          else if (warmUp !== undefined) await this.#load(server, warmUp);
          await pause();
          const result = await this.#load(server, load);
          const rate = Math.round(result.completed / result.seconds);
          this.#progress(`${title}: ${kind} ${rate.toLocaleString('en-US')} ${unit}`);
          results.get(kind)?.push(result);
        });
      }
    }
    return rateFigure(
      {
        workload: name,
        title,
        unit,
        target: target === undefined ? undefined : { least: target },
      },
      results,
    );
  }

  async #memoryAndRestart(): Promise<Figure[]> {
    const measured = new Map<ServerKind, ManyKeys>();
    for (const kind of this.#options.servers) {
      await this.#attempt(`${kind}, million`, async () => {
        measured.set(kind, await this.#measureManyKeys(kind));
      });
    }
    for (const server of this.#servers) await this.#end(server);
    const keys = this.#options.manyKeys.toLocaleString('en-US');
    const figure = (
      title: string,
      unit: string,
      target: Figure['target'],
      read: (of: ManyKeys) => readonly number[],
    ): Figure =>
      plainFigure(
        { workload: 'million', title, unit, target },
        new Map([...measured].map(([kind, of]) => [kind, read(of)])),
      );
    return [
      figure(`load of ${keys} keys`, 'puts/s', undefined, (of) => [of.loadRate]),
      figure('  anonymous memory', 'MiB', undefined, (of) => [of.loaded.anonymous / MEBIBYTE]),
      figure('  resident memory', 'MiB', MEMORY_TARGET, (of) => [of.loaded.resident / MEBIBYTE]),
      figure('  at its peak', 'MiB', undefined, (of) => [of.loaded.peak / MEBIBYTE]),
      figure('restart', 's', RESTART_TARGET, (of) => of.restarts),
      figure('  anonymous memory', 'MiB', undefined, (of) => [of.restarted.anonymous / MEBIBYTE]),
      figure('  resident memory', 'MiB', MEMORY_TARGET, (of) => [of.restarted.resident / MEBIBYTE]),
      figure('  at its peak', 'MiB', undefined, (of) => [of.restarted.peak / MEBIBYTE]),
    ];
  }

  async #measureManyKeys(kind: ServerKind): Promise<ManyKeys> {
    const server = await this.#create(kind, 'million');
    await server.start();
    const load = await this.#load(server, fillLoad(this.#options.manyKeys));
    const loaded = server.memory();
    const restarts: number[] = [];
    for (let run = 0; run < this.#options.runs; run++) {
      await server.stop();
      restarts.push(await server.start());
    }
    const restarted = server.memory();
    this.#progress(
      `million: ${kind} ${Math.round(loaded.resident / MEBIBYTE)} MiB, restart ${restarts
        .map((seconds) => seconds.toFixed(2))
        .join(', ')} s`,
    );
    return { loadRate: load.completed / load.seconds, loaded, restarts, restarted };
  }

  #tryLoad(server: ServerProcess, load: Load): Promise<LoadResult> {
    const target = { ...server.access, serverPids: [server.pid] };
    return runLoad(this.#programs.loadProgram, { ...load, ...target });
  }

  async #load(server: ServerProcess, load: Load): Promise<LoadResult> {
    const result = await this.#tryLoad(server, load);
    if (result.failed > 0) {
      throw new Error(`${result.failed} failures, the first: ${result.firstFailure}`);
    }
    return result;
  }

  async #create(
    kind: ServerKind,
    label: string,
    { flags = [], nodeFlags = [], tls, joins }: ServerSettings = {},
  ): Promise<ServerProcess> {
    const directory = join(this.#directory, `${kind}-${label}`);
    mkdirSync(directory);
    const { command, args } = this.#program(kind, label);
    const program = { command, args: [...(kind === 'ours' ? nodeFlags : []), ...args] };
    const plan = { program, flags, directory, tls };
    const server = await (joins?.createJoining(plan) ?? ServerProcess.create(plan));
    this.#servers.add(server);
    return server;
  }

  async #end(server: ServerProcess): Promise<void> {
    await server.stop();
    this.#servers.delete(server);
    rmSync(server.directory, { recursive: true, force: true });
  }

  #certificate(): { tls: PairFiles } {
    this.#tls ??= createCertificate(this.#directory);
    return { tls: this.#tls };
  }

  #tool(kind: ServerKind, name: ToolName): ServerProgram {
    if (kind === 'ours') {
      return { command: process.execPath, args: [join(this.#programs.ourTools, `${name}.js`)] };
    }
    const command = join(dirname(this.#options.etcd), name);
    // etcd 3.4 and older have no etcdutl. Their etcdctl provides its commands.
    const isMissing = name === 'etcdutl' && !existsSync(command);
    return { command: isMissing ? join(dirname(command), 'etcdctl') : command, args: [] };
  }

  #program(kind: ServerKind, label: string): ServerProgram {
    if (kind === 'etcd') return { command: this.#options.etcd, args: [] };
    const { profileDirectory } = this.#options;
    const profile =
      profileDirectory === undefined
        ? []
        : [
            '--cpu-prof',
            `--cpu-prof-dir=${profileDirectory}`,
            `--cpu-prof-name=${label}.cpuprofile`,
          ];
    return { command: process.execPath, args: [...profile, this.#programs.ourProgram] };
  }
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, PAUSE_MILLIS));
}

interface ServerSettings {
  readonly flags?: readonly string[];
  readonly nodeFlags?: readonly string[];
  readonly tls?: PairFiles;
  readonly joins?: ServerProcess;
}

interface ManyKeys {
  readonly loadRate: number;
  readonly loaded: ReturnType<ServerProcess['memory']>;
  readonly restarts: readonly number[];
  readonly restarted: ReturnType<ServerProcess['memory']>;
}
