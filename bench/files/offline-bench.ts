import { cpSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Figure } from '../figures/results.js';
import { toolFigures } from '../figures/tool-figures.js';
import { fillGigabyte } from '../harness/gigabyte.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';
import { benchKey } from '../load/requests.js';

const MEBIBYTE = 2 ** 20;
/** The key that the commands search for in the history and in the log. */
const KEY = benchKey(1).toString();

/** The share of the gigabyte that makes a WAL of 300 MB. */
const WAL_SHARE = 0.29;

interface Place {
  /** The data directory of a stopped member. */
  readonly data: string;
  readonly snapshot: string;
  /** A copy of the snapshot. etcd's tools change the file that they read. */
  readonly copy: string;
  /** Path for a new directory, which is removed afterwards. */
  readonly scratch: string;
}

interface Step {
  readonly title: string;
  /** Arguments of etcdkit. */
  readonly ours: (place: Place) => readonly string[];
  /** Arguments of the most similar etcdutl command; undefined if there is none. */
  readonly etcd?: (place: Place) => readonly string[];
  readonly target?: Figure['target'];
  readonly memoryTarget?: Figure['target'];
}

const SALVAGE: Step = {
  title: 'salvage, beside snapshot restore',
  ours: ({ data, scratch }) => ['salvage', data, `--to=${scratch}`],
  etcd: ({ snapshot, scratch }) => ['snapshot', 'restore', snapshot, `--data-dir=${scratch}`],
  target: { most: 3 },
  memoryTarget: { ceiling: Math.floor(300e6 / MEBIBYTE) },
};

const STEPS: readonly Step[] = [
  {
    title: 'snapshot status',
    ours: ({ snapshot }) => ['snapshot', 'status', snapshot],
    etcd: ({ copy }) => ['snapshot', 'status', copy],
  },
  {
    title: 'hashkv',
    ours: ({ snapshot }) => ['hashkv', snapshot],
    etcd: ({ copy }) => ['hashkv', copy],
  },
  { title: 'db verify', ours: ({ data }) => ['db', 'verify', data] },
  { title: 'data du', ours: ({ snapshot }) => ['data', 'du', snapshot] },
  { title: 'history of a key', ours: ({ snapshot }) => ['history', KEY, snapshot] },
  {
    title: 'diff of a snapshot and a data directory',
    ours: ({ snapshot, data }) => ['diff', snapshot, data],
  },
  { title: 'wal verify', ours: ({ data }) => ['wal', 'verify', data] },
  { title: 'wal stat', ours: ({ data }) => ['wal', 'stat', data] },
  { title: 'wal grep', ours: ({ data }) => ['wal', 'grep', data, `--key=${KEY}`] },
  { title: 'export for etcd', ours: ({ data, scratch }) => ['export', data, scratch] },
  SALVAGE,
];

/** Measures the commands that read files, on a gigabyte of values that our server wrote. */
export class OfflineBench {
  readonly #parts: BenchParts;

  constructor(parts: BenchParts) {
    this.#parts = parts;
  }

  async run(): Promise<Figure[]> {
    const { options, directory, create, end, attempt } = this.#parts;
    const figures: Figure[] = [];
    await attempt('offline', async () => {
      const server = await create('ours', 'offline');
      await server.start();
      await fillGigabyte(server.port, options.manyKeys);
      const root = join(directory, 'offline');
      mkdirSync(root);
      const place: Place = {
        data: join(server.directory, 'data'),
        snapshot: join(root, 'snapshot.db'),
        copy: join(root, 'copy.db'),
        scratch: join(root, 'scratch'),
      };
      const save = [`--endpoints=127.0.0.1:${server.port}`, 'snapshot', 'save', place.snapshot];
      await runTool(this.#parts.tool('ours', 'etcdkit'), save);
      await server.stop();
      cpSync(place.snapshot, place.copy);
      for (const step of STEPS) figures.push(...(await this.#step(step, place)));
      await end(server);
      if (options.servers.includes('etcd')) {
        const etcd = await create('etcd', 'offline');
        await etcd.start();
        await fillGigabyte(etcd.port, options.manyKeys);
        await etcd.stop();
        const step = { ...SALVAGE, title: 'salvage of a member of etcd' };
        const data = join(etcd.directory, 'data');
        figures.push(...(await this.#step(step, { ...place, data })));
        // The member has made no snapshot, so its log is whole.
        rmSync(join(data, 'member', 'snap', 'db'));
        const lost = { ...SALVAGE, title: 'salvage of the same without its database' };
        figures.push(...(await this.#step(lost, { ...place, data })));
        await end(etcd);
      }
      figures.push(...(await this.#endOfWal(place)));
      rmSync(root, { recursive: true });
    });
    return figures;
  }

  /** Compares `dump-logs --last 50` with the full dump of the same WAL. */
  async #endOfWal(place: Place): Promise<readonly Figure[]> {
    const { options, create, end } = this.#parts;
    const server = await create(options.servers.includes('etcd') ? 'etcd' : 'ours', 'offline');
    await server.start();
    await fillGigabyte(server.port, options.manyKeys * WAL_SHARE);
    await server.stop();
    const dump = ['dump-logs', join(server.directory, 'data')];
    const full = await this.#step({ title: 'dump-logs in full', ours: () => dump }, place);
    const last: Step = {
      title: 'dump-logs --last 50, beside the full dump',
      ours: () => [...dump, '--last=50'],
      target: { most: 1 },
      memoryTarget: { ceiling: Math.floor(250e6 / MEBIBYTE) },
    };
    const [time, ...memory] = await this.#step(last, place);
    await end(server);
    const [seconds, fullSeconds] = [time?.values.ours, full[0]?.values.ours];
    const ratio = seconds && fullSeconds && seconds / fullSeconds;
    return [...full, ...(time ? [{ ...time, ratio }] : []), ...memory];
  }

  async #step(
    { title, ours, etcd, target, memoryTarget }: Step,
    place: Place,
  ): Promise<readonly Figure[]> {
    const { options, attempt, progress, tool } = this.#parts;
    const results = new Map<ServerKind, ToolRun[]>();
    for (const kind of options.servers) {
      const args = kind === 'ours' ? ours(place) : etcd?.(place);
      if (args === undefined) continue;
      await attempt(`${kind}, ${title}`, async () => {
        const runs: ToolRun[] = [];
        for (let run = 0; run < options.runs; run++) {
          runs.push(await runTool(tool(kind, kind === 'ours' ? 'etcdkit' : 'etcdutl'), args));
          rmSync(place.scratch, { recursive: true, force: true });
        }
        results.set(kind, runs);
        const told = runs.map(
          ({ seconds, peak }) => `${seconds.toFixed(1)} s with ${Math.round(peak / MEBIBYTE)} MiB`,
        );
        progress(`${title}: ${kind} ${told.join(', ')}`);
      });
    }
    return toolFigures({ workload: 'offline', title, target }, results, memoryTarget);
  }
}
