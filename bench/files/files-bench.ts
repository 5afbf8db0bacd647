import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Figure, medianOf, plainFigure, type Target } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProcess, ServerProgram } from '../harness/server-process.js';
import { runTool, type ToolName, type ToolRun } from '../harness/tool-process.js';
import { fillLoad, type Load, manyCalls } from '../server/workloads.js';

const MEBIBYTE = 2 ** 20;
const SAVE_TARGET: Target = { most: 1 };
/** Target when etcd's own etcdctl saves the snapshots of both servers. */
const ETCD_SAVE_TARGET: Target = { most: 0.8 };
const READ_TARGET: Target = { most: 1.5 };
const MEMORY_MEBIBYTES = 300;
/** Share of the write rate that must remain while a snapshot is saved. */
const WRITERS_TARGET: Target = { least: 0.67 };

/** A `snapshot` command that is measured. */
interface Step {
  readonly title: string;
  readonly tool: ToolName;
  readonly target: Target | undefined;
  readonly args: (place: Place) => readonly string[];
}

interface Place {
  readonly port: number;
  /** Path of a snapshot that was saved from the server at `port`. */
  readonly snapshot: string;
  /** Path for a new file or directory, which is removed afterwards. */
  readonly scratch: string;
}

const endpoint = ({ port }: Place) => `--endpoints=127.0.0.1:${port}`;

const STEPS: readonly Step[] = [
  {
    title: 'snapshot save',
    tool: 'etcdctl',
    target: SAVE_TARGET,
    args: (place) => [endpoint(place), 'snapshot', 'save', place.scratch],
  },
  {
    title: 'snapshot status',
    tool: 'etcdutl',
    target: READ_TARGET,
    args: ({ snapshot }) => ['snapshot', 'status', snapshot],
  },
  {
    title: 'snapshot restore',
    tool: 'etcdutl',
    target: READ_TARGET,
    args: ({ snapshot, scratch }) => ['snapshot', 'restore', snapshot, `--data-dir=${scratch}`],
  },
];

/**
 * Compares how the tools of etcdkit and of etcd save, inspect and restore snapshots of many keys.
 */
export class FilesBench {
  readonly #parts: BenchParts;
  readonly #servers = new Map<ServerKind, ServerProcess>();

  constructor(parts: BenchParts) {
    this.#parts = parts;
  }

  /**
   * Runs all measurements if the workload `files` is selected. If only `snapshot` is selected, it
   * measures only `snapshot save` with etcd's etcdctl.
   */
  async run(): Promise<Figure[]> {
    const { options, attempt, create, load, end, tool } = this.#parts;
    for (const kind of options.servers) {
      await attempt(`${kind}, files`, async () => {
        const server = await create(kind, 'files');
        await server.start();
        await load(server, fillLoad(options.manyKeys));
        const snapshot = this.#snapshotOf(kind);
        const save = [`--endpoints=127.0.0.1:${server.port}`, 'snapshot', 'save', snapshot];
        await runTool(tool(kind, 'etcdctl'), save);
        this.#servers.set(kind, server);
      });
    }
    const figures: Figure[] = [];
    const isWhole = options.only.includes('files');
    if (isWhole) for (const step of STEPS) figures.push(...(await this.#step(step)));
    figures.push(...(await this.#savesByEtcd()));
    if (isWhole) figures.push(...(await this.#writers()));
    for (const server of this.#servers.values()) await end(server);
    return figures;
  }

  #snapshotOf(kind: ServerKind): string {
    return join(this.#parts.directory, `${kind}.snapshot`);
  }

  /** Runs our tool on our server or its snapshot, and etcd's tool on etcd or its snapshot. */
  async #step({ title, tool, target, args }: Step): Promise<Figure[]> {
    const results = await this.#inTurn(title, (kind, server) =>
      this.#runOnce(this.#parts.tool(kind, tool), kind, (scratch) =>
        args({ port: server.port, snapshot: this.#snapshotOf(kind), scratch }),
      ),
    );
    return this.#timeAndMemory(title, target, results);
  }

  /** Saves snapshots of both servers with etcd's tool. */
  async #savesByEtcd(): Promise<Figure[]> {
    const title = "snapshot save by etcd's etcdctl";
    const results = await this.#inTurn(title, (kind, server) => this.#save('etcd', kind, server));
    return this.#timeAndMemory(title, ETCD_SAVE_TARGET, results).slice(0, 1);
  }

  #save(by: ServerKind, from: ServerKind, server: ServerProcess): Promise<ToolRun> {
    return this.#runOnce(this.#parts.tool(by, 'etcdctl'), from, (scratch) => [
      `--endpoints=127.0.0.1:${server.port}`,
      'snapshot',
      'save',
      scratch,
    ]);
  }

  /** @param name the first part of the name of the temporary file */
  async #runOnce(
    tool: ServerProgram,
    name: string,
    args: (scratch: string) => readonly string[],
  ): Promise<ToolRun> {
    const scratch = join(this.#parts.directory, `${name}.scratch`);
    try {
      return await runTool(tool, args(scratch));
    } finally {
      rmSync(scratch, { recursive: true, force: true });
    }
  }

  async #inTurn<T>(
    title: string,
    work: (kind: ServerKind, server: ServerProcess) => Promise<T>,
  ): Promise<Map<ServerKind, T[]>> {
    const { options, attempt, pause } = this.#parts;
    const results = new Map<ServerKind, T[]>();
    for (const kind of this.#servers.keys()) results.set(kind, []);
    for (let run = 0; run < options.runs; run++) {
      const order = run % 2 === 0 ? [...this.#servers] : [...this.#servers].reverse();
      for (const [kind, server] of order) {
        await attempt(`${kind}, ${title}`, async () => {
          await pause();
          results.get(kind)?.push(await work(kind, server));
        });
      }
    }
    return results;
  }

  #timeAndMemory(
    title: string,
    target: Target | undefined,
    results: ReadonlyMap<ServerKind, readonly ToolRun[]>,
  ): Figure[] {
    const samples = (read: (run: ToolRun) => number) =>
      new Map([...results].map(([kind, runs]) => [kind, runs.map(read)] as const));
    for (const [kind, runs] of results) {
      const told = runs.map(
        ({ seconds, peak }) => `${seconds.toFixed(2)} s with ${Math.round(peak / MEBIBYTE)} MiB`,
      );
      this.#parts.progress(`${title}: ${kind} ${told.join(', ')}`);
    }
    const time = plainFigure(
      { workload: 'files', title, unit: 's', target },
      samples(({ seconds }) => seconds),
    );
    const memory = plainFigure(
      { workload: 'files', title: '  memory at its peak', unit: 'MiB', target: undefined },
      samples(({ peak }) => peak / MEBIBYTE),
    );
    // The memory limit is absolute and applies only to our tool.
    const { ours } = memory.values;
    if (target !== undefined && ours !== undefined && ours > MEMORY_MEBIBYTES) {
      this.#parts.progress(`${title}: ${Math.round(ours)} MiB are more than ${MEMORY_MEBIBYTES}`);
    }
    return [time, memory];
  }

  /** Measures which share of the write rate remains while snapshots are saved one after another. */
  async #writers(): Promise<Figure[]> {
    const { options } = this.#parts;
    const title = 'share of the put rate that remains while a snapshot is saved';
    const load = manyCalls({ type: 'put', keyCount: options.manyKeys }, options.seconds);
    const shares = await this.#inTurn(title, async (kind, server) => {
      const without = await this.#rate(server, load);
      const saving = this.#saveUntilStopped(kind, server);
      const during = await this.#rate(server, load);
      await saving.stop();
      this.#parts.progress(
        `${title}: ${kind} ${Math.round(during)} of ${Math.round(without)} puts/s`,
      );
      return during / without;
    });
    const share = plainFigure(
      { workload: 'files', title, unit: 'share', target: undefined },
      shares,
    );
    const ratio = medianOf(shares.get('ours') ?? []);
    // The target applies to the share of our server's write rate that remains, not to the
    // comparison with etcd.
    return [{ ...share, ratio: ratio ?? share.ratio, target: WRITERS_TARGET }];
  }

  async #rate(server: ServerProcess, load: Load): Promise<number> {
    const { completed, seconds } = await this.#parts.load(server, load);
    return completed / seconds;
  }

  #saveUntilStopped(kind: ServerKind, server: ServerProcess): { stop(): Promise<void> } {
    let isStopped = false;
    const save = async (): Promise<void> => {
      while (!isStopped) await this.#save(kind, kind, server);
    };
    const saving = save();
    // An error is reported by `stop`; until then the rejection would count as unhandled.
    saving.catch(() => {});
    return {
      stop: () => {
        isStopped = true;
        return saving;
      },
    };
  }
}
