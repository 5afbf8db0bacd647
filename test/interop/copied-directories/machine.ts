import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Logger, silentLogger } from '../../../src/base/logger.js';
import type { Client } from '../../../src/client/client.js';
import Export from '../../../src/commands/export.js';
import {
  Compare,
  Compare_CompareResult,
  PutRequest,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { startEtcd } from '../../../src/testing.js';
import { withClient } from '../../support/etcd-contents.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import type { RealRelease } from '../../support/real-programs.js';
import { type CommandResult, runCommand } from '../../support/run-command.js';

const QUICK = ['--heartbeat-interval=2', '--election-timeout=10'];

export interface Run {
  readonly flags?: readonly string[];
  readonly isKilled?: boolean;
  readonly logger?: Logger;
}

type Work<Result> = (client: Client, endpoint: string) => Promise<Result>;

function runAt<Result>(endpoint: string, work: Work<Result>): Promise<Result> {
  return withClient(endpoint, (client) => work(client, endpoint));
}

/** One data directory on which etcd and etcdkit take turns, and the copies that an operator makes. */
export class Machine {
  readonly data: string;
  readonly snap: string;
  readonly #root: string;
  readonly #release: RealRelease | undefined;
  #copies = 0;

  constructor(root: string, release?: RealRelease) {
    this.#root = root;
    this.#release = release;
    this.data = join(root, 'data');
    this.snap = join(this.data, 'member/snap');
  }

  async etcd<Result>(work: Work<Result>, { flags = [], isKilled }: Run = {}): Promise<Result> {
    const options = { release: this.#release, dataDir: this.data, flags: [...QUICK, ...flags] };
    const etcd = await startRealEtcd(options);
    return runAt(etcd.endpoint, work).finally(isKilled ? etcd.kill : etcd.terminate);
  }

  /** The server runs in this process. A kill leaves the files as they were before it stopped. */
  async etcdkit<Result>(work: Work<Result>, run: Run = {}): Promise<Result> {
    const { flags = [], isKilled, logger = silentLogger } = run;
    // The older releases of etcd must be able to run on the directory again.
    const held = this.#release ? [`--max-cluster-version=3.${this.#release.minor}`] : [];
    const storage = { directory: this.data };
    const server = await startEtcd({ storage, flags: [...held, ...flags], logger });
    let left: string | undefined;
    try {
      const result = await runAt(server.endpoint, work);
      if (isKilled) left = this.#saveWhileRunning();
      return result;
    } finally {
      await server.stop();
      if (left !== undefined) {
        await rm(this.data, { recursive: true });
        await rename(left, this.data);
      }
    }
  }

  /** Returns the path of a new copy of the directory. */
  save(): string {
    const path = this.#newPath();
    copyFiles(this.data, path);
    return path;
  }

  async export(): Promise<CommandResult & { readonly path: string }> {
    const path = this.#newPath();
    return { path, ...(await runCommand(Export, [this.data, path], { program: 'etcdkit' })) };
  }

  async replaceWith(copy: string): Promise<void> {
    await rm(this.data, { recursive: true });
    this.copyOver(copy);
  }

  /** Leaves the files that the copy does not have. */
  copyOver(copy: string, part = ''): void {
    copyFiles(join(copy, part), join(this.data, part));
  }

  /** Returns the hash of each database, snapshot file and WAL segment, by its name. */
  async hashes(): Promise<Record<string, string>> {
    const hashes: Record<string, string> = {};
    for (const name of await readdir(this.data, { recursive: true })) {
      if (!/(db(\.\d+)?|\.snap|\.wal)$/.test(name)) continue;
      hashes[name] = createHash('sha1')
        .update(await readFile(join(this.data, name)))
        .digest('hex');
    }
    return hashes;
  }

  /** Copying blocks the server, but a rename that it has already begun may fail the first try. */
  #saveWhileRunning(): string {
    try {
      return this.save();
    } catch {
      return this.save();
    }
  }

  #newPath(): string {
    return join(this.#root, `copy-${++this.#copies}`);
  }
}

/** Most of a WAL segment is empty. */
export function copyFiles(from: string, to: string): void {
  const flags = ['-a', '--sparse=always', '--remove-destination'];
  execFileSync('cp', [...flags, `${from}/.`, to], { stdio: 'pipe' });
}

export async function readKeys({ kv }: Client): Promise<Record<string, string>> {
  const { kvs } = await kv.range({ key: Buffer.of(0), rangeEnd: Buffer.of(0) });
  return Object.fromEntries(kvs.map(({ key, value }) => [String(key), String(value)]));
}

export function put({ kv }: Client, key: string, value: string): Promise<unknown> {
  return kv.put({ key: Buffer.from(key), value: Buffer.from(value) });
}

/** Writes as Kubernetes does, so that the WAL does not show whether the write was made. */
export function putInTxn({ kv }: Client, name: string, text: string): Promise<unknown> {
  const [key, value] = [Buffer.from(name), Buffer.from(text)];
  return kv.txn({
    compare: [
      Compare.create({
        key,
        result: Compare_CompareResult.GREATER,
        targetUnion: { $case: 'version', value: -1 },
      }),
    ],
    success: [{ request: { $case: 'requestPut', value: PutRequest.create({ key, value }) } }],
  });
}
