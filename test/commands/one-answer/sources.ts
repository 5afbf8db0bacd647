import { cp, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { readBytes } from '../../../src/base/platform/files/whole-file.js';
import { withClient } from '../../support/etcd-contents.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { type RealEtcdOptions, startRealEtcd } from '../../support/real-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { etcdkit } from '../stored-state/support.js';
import type { Life } from './life.js';

/** The last changes before a kill are then only in the WAL. */
const LAGGING = '--backend-batch-interval=1h';
const USED_WAL_BYTES = 256 * 1024;

/** A source, and what the model says that it must know. */
export interface Source {
  readonly name: string;
  readonly location: string;
  readonly walDirectory?: string;
  /** The last revision of the member when the source was made. */
  readonly last: number;
  readonly leases: readonly bigint[];
  /** The revision after which its WAL has all requests; undefined without a WAL. */
  readonly logStart?: number;
  /** Whether its database lacks the last changes. */
  readonly lags?: boolean;
}

async function succeed(line: string): Promise<void> {
  const { exitCode, stderr } = await etcdkit(line);
  expect(exitCode, stderr).toBe(0);
}

/**
 * Lets a member live, and returns it with all that it leaves behind.
 * @param isRestored whether it begins with a snapshot, so that its WAL lacks the beginning as a
 *   purged one does
 */
export async function makeSources(
  life: Life,
  options: RealEtcdOptions,
  isRestored: boolean,
): Promise<Source[]> {
  const home = await tempDir();
  const at = (...names: string[]) => join(home, ...names);
  const flags = [LAGGING, `--wal-dir=${at('wal')}`];
  const start = async (more: RealEtcdOptions = {}) => {
    const started = await startRealEtcd({ ...options, flags, dataDir: at('data'), ...more });
    onTestFinished(() => started.kill());
    return started;
  };
  let member = await start();
  const { ports, endpoint } = member;
  const connection = [`--endpoints=${endpoint}`, ...PATIENT_FLAGS].join(' ');
  const now = () => ({ last: life.revision, leases: [...life.leases] });
  await withClient(endpoint, (client) => life.putAll(client));
  const logStart = isRestored ? life.revision : 1;
  if (isRestored) {
    await succeed(`snapshot save ${at('first.db')} ${connection}`);
    await member.kill();
    for (const name of ['data', 'wal']) await rm(at(name), { recursive: true });
    const peer = `http://127.0.0.1:${ports.peer}`;
    const cluster = `--name=real --initial-cluster=real=${peer} --initial-advertise-peer-urls=${peer}`;
    await succeed(
      `snapshot restore ${at('first.db')} --data-dir=${at('data')} ${flags[1]} ${cluster} --bump-revision=0`,
    );
    member = await start({ ports });
  }

  const sources: Source[] = [];
  await withClient(endpoint, async (client) => {
    await life.goOn(client, 25);
    await life.compact(client);
    await life.step(client, 'nested');
    await life.goOn(client, 15);
    await life.putAll(client);
    await succeed(`snapshot save ${at('snapshot.db')} ${connection}`);
    await succeed(`backup run --to=${at('backups')} ${connection}`);
    sources.push({ name: 'a snapshot', location: at('snapshot.db'), ...now() });
    sources.push({ name: 'a backup', location: at('backups'), ...now() });
    // A deletion would make etcd commit its database.
    for (const key of ['/app/a', '/registry/deployments/shop/web'])
      await life.step(client, 'put', key);
    await life.step(client, 'lease', 'a lock');
    await life.step(client, 'put');
  });

  const copy = async (name: string, wal = join(name, 'member', 'wal')): Promise<string> => {
    await cp(at('data'), at(name), { recursive: true });
    await mkdir(at(wal));
    // The rest is preallocated. Copying, unpacking and reading it would take most of the time.
    for (const file of await readdir(at('wal')))
      await writeFile(at(wal, file), await readBytes(nodeFs, at('wal', file), USED_WAL_BYTES));
    return at(name);
  };
  await member.kill();
  const killed = { ...now(), lags: true };
  const split = await copy('split', 'split-wal');
  sources.push(
    { name: 'killed', location: await copy('killed'), logStart, ...killed },
    { name: 'a separate WAL', location: split, walDirectory: at('split-wal'), logStart, ...killed },
    { name: 'a WAL that is not named', location: split, ...killed },
    { name: 'an archive', location: at('killed.tgz'), logStart, ...killed },
  );
  await execa('tar', ['-czf', at('killed.tgz'), '-C', home, 'killed']);
  member = await start({ ports });
  // etcd handles signals only a moment after it answers. A hash makes it commit its database first.
  await withClient(endpoint, async (client) => {
    await client.kv.range({ key: '/' });
    await client.maintenance.hash({});
  });
  await member.terminate();
  sources.push({ name: 'stopped', location: await copy('stopped'), logStart, ...now() });
  await start({ ports });
  return [{ name: 'live', location: endpoint, ...now() }, ...sources];
}
