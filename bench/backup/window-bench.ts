import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { encodeKeyValue } from '../../src/protocol/proto/hot/key-value.js';
import type { Row } from '../../src/storage/backend/backend.js';
import { encodeRevisionKey } from '../../src/storage/mvcc/revision-key.js';
import { OpenSegment } from '../../src/tools/backup/following/open-segment.js';
import { SegmentWriter } from '../../src/tools/backup/following/segment-writer.js';
import { readInventory } from '../../src/tools/backup/inventory.js';
import type { Chain } from '../../src/tools/backup/segments/chain.js';
import { DirectoryStore } from '../../src/tools/stores/directory-store.js';
import { type Figure, medianOf, plainFigure, type Target } from '../figures/results.js';
import { fillSettings } from '../harness/gigabyte.js';
import type { BenchParts } from '../harness/parts.js';
import { BUCKET_KEYS, type SlowBucket, withSlowBucket } from '../harness/slow-bucket.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';

/** A follower writes a file every ten seconds. */
const FILES_OF_A_DAY = 8640;
/** Where only requests are counted, a day is this short. It leaves about as many files. */
const FILES_OF_A_SHORT_DAY = 28;
/** `fillSettings` makes one revision for this many keys. */
const KEYS_OF_A_REVISION = 100;

/** Measures what stored changes add to the cost of a restore, and what the age of a store adds. */
export class WindowBench {
  readonly #parts: BenchParts;
  readonly #figures: Figure[] = [];

  constructor(parts: BenchParts) {
    this.#parts = parts;
  }

  async run(): Promise<Figure[]> {
    const { attempt, create, end, options } = this.#parts;
    for (const [name, measure] of [
      ['files', this.#manyFiles],
      ['day', this.#day],
      ['weeks', this.#weeks],
    ] as const) {
      await attempt(`window, ${name}`, async () => {
        const server = await create(
          options.servers.includes('etcd') ? 'etcd' : 'ours',
          `window-${name}`,
        );
        await server.start();
        const store = join(this.#parts.directory, `store-${name}`);
        await measure.call(this, server.port, store).finally(() => end(server));
      });
    }
    return this.#figures;
  }

  async #manyFiles(port: number, store: string): Promise<void> {
    await fillSettings(port, 5000);
    await this.#backUp(port, store);
    cpSync(store, `${store}.full`, { recursive: true });
    await addChanges(store, 2000, 3, 100);
    await this.#compare('restore with 2,000 files of changes : without', 2, store, `${store}.full`);
  }

  /** With a million `--many-keys`, the backup has 200 MB, and the changes have 90 MB. */
  async #day(port: number, store: string): Promise<void> {
    await fillSettings(port, this.#parts.options.manyKeys / 10);
    await this.#backUp(port, store);
    cpSync(store, `${store}.full`, { recursive: true });
    await addChanges(store, FILES_OF_A_DAY, 10, 1000);
    const title = "restore from a bucket 30 ms away, with a day's changes : without";
    const runs = await withSlowBucket(store, (changes) =>
      withSlowBucket(`${store}.full`, (full) =>
        this.#compare(title, 3, changes.location, full.location),
      ),
    );
    this.#add(
      '  memory at its peak',
      'MB',
      { ceiling: 300 },
      runs.map(({ peak }) => peak / 1e6),
    );
  }

  async #weeks(port: number, store: string): Promise<void> {
    const counts: Map<string, number>[] = [];
    for (let day = 1; day <= 14; day++) {
      await this.#backUp(port, store);
      await addChanges(store, FILES_OF_A_SHORT_DAY, 1, 100);
      await fillSettings(port, FILES_OF_A_SHORT_DAY * KEYS_OF_A_REVISION);
      if (day !== 1 && day !== 14) continue;
      cpSync(store, `${store}.${day}`, { recursive: true });
      counts.push(
        await withSlowBucket(`${store}.${day}`, (bucket) => this.#requests(port, bucket)),
      );
    }
    for (const [name, count] of counts[1] ?? []) {
      const ratio = count / (counts[0]?.get(name) ?? 0);
      this.#add(`${name}, two weeks : one day`, 'requests', { most: 2 }, [count], ratio);
    }
  }

  async #requests(port: number, bucket: SlowBucket): Promise<Map<string, number>> {
    const { location } = bucket;
    // The backups were made in a directory. Any command that writes gives the bucket its index.
    await this.#backup('verify', location);
    const counts = new Map<string, number>();
    for (const [name, work] of Object.entries({
      'backup list': () => this.#backup('list', location),
      'backup restore': () => this.#restore(location),
      'start of backup follow': () => this.#startFollower(port, location),
    })) {
      bucket.requests = 0;
      await work();
      counts.set(name, bucket.requests);
    }
    return counts;
  }

  async #startFollower(port: number, location: string): Promise<void> {
    const { command, args } = this.#parts.tool('ours', 'etcdkit');
    const argv = [...args, 'backup', 'follow', `--endpoints=127.0.0.1:${port}`, `--to=${location}`];
    const child = spawn(command, argv, {
      env: { ...process.env, ...BUCKET_KEYS },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const [line] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
    child.kill('SIGKILL');
    if (!String(line).startsWith('Storing')) throw new Error(`backup follow began with ${line}`);
  }

  async #compare(title: string, most: number, changes: string, full: string): Promise<ToolRun[]> {
    const [runs, ratios]: [ToolRun[], number[]] = [[], []];
    for (let count = 0; count < this.#parts.options.runs; count++) {
      const run = await this.#restore(changes);
      runs.push(run);
      ratios.push(run.seconds / (await this.#restore(full)).seconds);
    }
    this.#add(
      title,
      's',
      { most },
      runs.map(({ seconds }) => seconds),
      medianOf(ratios),
    );
    return runs;
  }

  #add(title: string, unit: string, target: Target, samples: number[], ratio?: number): void {
    const figure = plainFigure(
      { workload: 'window', title, unit, target },
      new Map([['ours', samples]]),
    );
    const relative = ratio === undefined ? '' : `, ratio ${ratio.toFixed(2)}`;
    this.#parts.progress(`${title}: ${figure.values.ours?.toFixed(1)} ${unit}${relative}`);
    this.#figures.push({ ...figure, ratio });
  }

  async #restore(location: string): Promise<ToolRun> {
    const directory = join(this.#parts.directory, 'window.restored');
    const run = await this.#backup('restore', location, `--data-dir=${directory}`);
    rmSync(directory, { recursive: true });
    return run;
  }

  #backUp(port: number, store: string): Promise<ToolRun> {
    return this.#backup('run', `--endpoints=127.0.0.1:${port}`, `--to=${store}`);
  }

  #backup(...argv: string[]): Promise<ToolRun> {
    return runTool(this.#parts.tool('ours', 'etcdkit'), ['backup', ...argv], BUCKET_KEYS);
  }
}

/** Extends the latest backup with the follower's own writer, so that no day has to pass. */
async function addChanges(
  path: string,
  files: number,
  revisions: number,
  bytes: number,
): Promise<void> {
  const store = new DirectoryStore({ fs: nodeFs, clock: nodeClock, path });
  const { manifest, end, untilMillis } = (await readInventory(store)).chains.at(-1) as Chain;
  const onUntidy = (error: Error): never => {
    throw error;
  };
  const writer = new SegmentWriter({ store, manifest, keys: undefined, onUntidy });
  let open = new OpenSegment(end, untilMillis);
  for (let file = 0; file < files; file++) {
    for (let count = 0; count < revisions; count++) {
      const [revision, millis] = [open.end.revision + 1, Date.now()];
      const part = {
        revision,
        rows: [rowOf(revision, bytes)],
        leases: new Set<bigint>(),
        isComplete: true,
      };
      open.add(part, { millis, sinceMillis: millis }, new Map(), false);
    }
    await writer.publish(open, open.start.hash);
    await writer.tidy();
    open = new OpenSegment(open.end, open.untilMillis);
  }
}

function rowOf(revision: number, bytes: number): Row {
  const key = Buffer.from(`/events/${revision}`);
  const value = Buffer.alloc(bytes, randomBytes(bytes / 10).toString('hex'));
  const numbers = { createRevision: revision, modRevision: revision, version: 1, lease: 0n };
  return [encodeRevisionKey(revision, 0), encodeKeyValue({ key, value, ...numbers })];
}
