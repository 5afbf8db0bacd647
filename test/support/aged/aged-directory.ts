import { createHash, randomInt } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { cp, mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isErrno } from '../../../src/base/platform/errno.js';
import { type RealMinor, realRelease } from '../real-programs.js';
import { isFree } from '../stable-port.js';
import type { AgedCluster, AgedMember, AgedServer, AgedShape } from './aged-member.js';
import { live } from './lives.js';
import type { AgedRecord } from './record.js';
import { PASSWORD } from './recording-clients.js';

export * from './aged-member.js';
export * from './record.js';

/**
 * Stopped members that have lived: restarts, snapshots, compactions, a defragmentation, users,
 * leases, and refused and failed requests. Authentication is enabled.
 */
export interface Aged extends AgedCluster {
  /** Contains all files. */
  readonly directory: string;
  readonly root: { readonly name: string; readonly password: string };
  readonly record: AgedRecord;
}

/** Each of these multiplies many tests, so 3.6 is aged only for the tests that ask for it. */
const ALL_SERVERS: readonly AgedServer[] = ['etcd-3.4', 'etcd-3.5', 'etcd-3.7', 'etcdkit'];
/** The servers that are installed. */
export const AGED_SERVERS: readonly AgedServer[] = ALL_SERVERS.filter(
  (server) => server === 'etcdkit' || releaseOf(server) !== undefined,
);
export const AGED_SHAPES: readonly AgedShape[] = ['whole', 'purged', 'wal-dir', 'cluster'];
/** The life of a directory is shorter than this. */
export const AGING_MILLIS = 300_000;

const CACHE = join(tmpdir(), `etcdkit-aged-${userInfo().uid}`);
const KEEP_MILLIS = 24 * 60 * 60 * 1000;
/** An election in a cluster can put an entry where the record expects none. */
const CLUSTER_ATTEMPTS = 3;
/** The sources that decide what etcdkit's files contain. */
const SERVER_SOURCES = ['storage', 'member', 'raft'];
/** Below the ports of `freePort`, because they are needed again in later runs. */
const PEER_PORTS = { lowest: 10_000, end: 12_000 };

/**
 * Returns an aged directory that all tests share: change only a {@link copyAged}. It is made once,
 * and again when this generator or the server changes.
 */
export async function agedDirectory(server: AgedServer, shape: AgedShape): Promise<Aged> {
  const directory = join(CACHE, `${server}-${shape}-${versionOf(server)}`);
  const lock = `${directory}.lock`;
  await mkdir(CACHE, { recursive: true, mode: 0o700 });
  while (!existsSync(directory)) {
    if (!(await takeLock(lock))) {
      await sleep(200);
      continue;
    }
    try {
      await removeOld();
      if (!existsSync(directory)) await make(server, shape, directory);
    } finally {
      await rm(lock, { force: true });
    }
  }
  return moved(JSON.parse(await readFile(join(directory, 'aged.json'), 'utf8')), directory);
}

/** Copies the members into `directory`. The older copies stay shared. */
export async function copyAged(aged: Aged, directory: string): Promise<Aged> {
  for (const { name } of aged.members) {
    await cp(join(aged.directory, name), join(directory, name), { recursive: true });
  }
  if (aged.shape === 'wal-dir') {
    await cp(join(aged.directory, 'log'), join(directory, 'log'), { recursive: true });
  }
  return { ...moved(aged, directory), record: aged.record };
}

async function make(server: AgedServer, shape: AgedShape, target: string): Promise<void> {
  const directory = `${target}.new`;
  for (let attempt = 1; ; attempt++) {
    await rm(directory, { recursive: true, force: true });
    await mkdir(directory);
    const members: AgedMember[] = [];
    for (const name of shape === 'cluster' ? ['m0', 'm1', 'm2'] : ['m0']) {
      const dataDirectory = join(directory, name);
      const walDirectory =
        shape === 'wal-dir' ? join(directory, 'log') : join(dataDirectory, 'member', 'wal');
      members.push({ name, dataDirectory, walDirectory, peerUrl: await newPeerUrl() });
    }
    const cluster = { server, shape, members: members as [AgedMember] };
    try {
      const record = await live(cluster, directory);
      const aged: Aged = {
        ...cluster,
        directory,
        root: { name: 'root', password: PASSWORD },
        record,
      };
      await writeFile(join(directory, 'aged.json'), JSON.stringify(aged));
      await rename(directory, target);
      return;
    } catch (error) {
      if (shape !== 'cluster' || attempt === CLUSTER_ATTEMPTS) throw error;
      console.warn(`making ${server} ${shape} again: ${error}`);
    }
  }
}

async function newPeerUrl(): Promise<string> {
  for (;;) {
    const port = randomInt(PEER_PORTS.lowest, PEER_PORTS.end);
    if (await isFree(port)) return `http://127.0.0.1:${port}`;
  }
}

function moved(aged: Aged, directory: string): Aged {
  const move = (path: string) => join(directory, relative(aged.directory, path));
  const members = aged.members.map((member) => ({
    ...member,
    dataDirectory: move(member.dataDirectory),
    walDirectory: move(member.walDirectory),
  })) as [AgedMember];
  const olderCopies = aged.record.olderCopies.map((copy) => ({
    ...copy,
    directory: move(copy.directory),
  }));
  return { ...aged, directory, members, record: { ...aged.record, olderCopies } };
}

function releaseOf(server: AgedServer): string | undefined {
  return realRelease(Number(server.at(-1)) as RealMinor)?.version;
}

const versions = new Map<AgedServer, string>();

function versionOf(server: AgedServer): string {
  const known = versions.get(server);
  if (known !== undefined) return known;
  const hash = createHash('sha256').update(releaseOf(server) ?? '');
  const sources = server === 'etcdkit' ? SERVER_SOURCES.map((name) => `../../../src/${name}`) : [];
  for (const folder of ['.', ...sources].map((path) => join(import.meta.dirname, path))) {
    for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()) {
      if (name.endsWith('.ts')) hash.update(readFileSync(join(folder, name)));
    }
  }
  const version = hash.digest('hex').slice(0, 12);
  versions.set(server, version);
  return version;
}

/** Returns false while another process has the lock. Removes the lock of one that has ended. */
async function takeLock(path: string): Promise<boolean> {
  try {
    await writeFile(path, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if (!isErrno(error, 'EEXIST')) throw error;
  }
  try {
    const owner = Number(await readFile(path, 'utf8'));
    if (owner > 0) process.kill(owner, 0);
  } catch (error) {
    if (!isErrno(error, 'ESRCH', 'ENOENT')) throw error;
    if (isErrno(error, 'ESRCH')) await rm(path, { force: true });
  }
  return false;
}

/** Removes the directories of earlier versions. */
async function removeOld(): Promise<void> {
  const current = AGED_SERVERS.map(versionOf);
  for (const name of await readdir(CACHE)) {
    if (name.includes('.lock') || current.some((version) => name.includes(version))) continue;
    const path = join(CACHE, name);
    const made = (await stat(path).catch(() => undefined))?.mtimeMs ?? Date.now();
    if (Date.now() - made > KEEP_MILLIS) await rm(path, { recursive: true, force: true });
  }
}
