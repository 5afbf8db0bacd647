import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { silentLogger } from '../../../../src/base/logger.js';
import type { Fs } from '../../../../src/base/platform/files/fs.js';
import { planCluster } from '../../../../src/member/bootstrap/new-member.js';
import { BboltFile } from '../../../../src/storage/bbolt/bbolt-file.js';
import {
  restoreSnapshot,
  type SnapshotRestoreOptions,
} from '../../../../src/tools/files/snapshot-restore/snapshot-restore.js';
import { putFile } from '../../../storage/wal/support.js';
import { FIXTURES } from '../../../support/fixtures.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { SimulatedFs, type SimulatedFsOptions } from '../../../support/simulated-fs.js';

export const PEERS = new Map([
  ['m1', ['http://10.0.0.1:2380']],
  ['m2', ['http://10.0.0.2:2380', 'http://10.0.0.2:2381']],
  ['m3', ['http://10.0.0.3:2380']],
]);
/** The path of the snapshot on a disk created by {@link diskWithSnapshot}. */
export const SOURCE = '/backup/s.db';

/** Returns the recorded snapshot of a release. */
export function snapshotBytes(version = 'v3.5.30'): Buffer {
  return gunzipSync(readFileSync(`${FIXTURES}/${version}.snapshot.db.gz`));
}

/** Returns the start configuration of a member of {@link PEERS}. */
export function clusterOf(name: string) {
  const advertisedPeerUrls = PEERS.get(name) ?? [];
  return planCluster({ name, peerUrls: PEERS, advertisedPeerUrls, token: 'tok' });
}

/** Creates an in-memory file system that holds a snapshot. */
export async function diskWithSnapshot(
  bytes = snapshotBytes(),
  options: SimulatedFsOptions = {},
): Promise<SimulatedFs> {
  const fs = new SimulatedFs(options);
  await fs.makeDirectory('/backup');
  await fs.makeDirectory('/out');
  await putFile(fs, SOURCE, bytes);
  await fs.syncDirectory('/backup');
  await fs.syncDirectory('/');
  return fs;
}

/** Restores the snapshot, by default for member m2 and in etcd's format. */
export function restore(fs: Fs, options: Partial<SnapshotRestoreOptions> = {}): Promise<void> {
  return restoreSnapshot({
    fs,
    clock: new ManualClock(),
    logger: silentLogger,
    path: SOURCE,
    dataDirectory: '/out/data',
    walDirectory: '/out/data/member/wal',
    cluster: clusterOf('m2'),
    format: 'etcd',
    skipsHashCheck: false,
    bumpRevision: 0n,
    initialMemoryMapBytes: 0n,
    ...options,
  });
}

/** Reads the rows of one bucket from a bbolt file. */
export async function rowsOf(fs: Fs, path: string, name: string): Promise<[string, Buffer][]> {
  const file = await BboltFile.open(fs, path);
  const bucket = await file.bucket(name);
  if (bucket === undefined) throw new Error(`no bucket ${name}`);
  const rows: [string, Buffer][] = [];
  for await (const elements of file.rows(bucket)) {
    for (const { key, value } of elements) rows.push([key.toString('latin1'), Buffer.from(value)]);
  }
  await file.close();
  return rows;
}

/** Returns the paths of everything below a directory. */
export async function treeOf(fs: Fs, path: string): Promise<string[]> {
  const names: string[] = [];
  for (const name of await fs.readDirectory(path)) {
    const at = join(path, name);
    names.push(at);
    if ((await fs.stat(at))?.isDirectory === true) names.push(...(await treeOf(fs, at)));
  }
  return names;
}
