import { execFile } from 'node:child_process';
import { cp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { Client } from '../../../src/client/client.js';
import { appliedIndexOf } from '../../../src/tools/files/database/applied-index.js';
import { openDatabase } from '../../../src/tools/files/database/database.js';
import { refusingAddress } from '../loopback.js';
import { PATIENCE_MILLIS } from '../patience.js';
import { REAL_ENVIRONMENT, type RealMinor, realRelease } from '../real-programs.js';
import { until } from '../until.js';
import {
  type AgedCluster,
  type AgedMember,
  type RunningMember,
  spawnAgedMember,
} from './aged-member.js';
import type { AgedRecord } from './record.js';
import { PASSWORD, RecordingClients } from './recording-clients.js';
import { recutLog } from './recut-log.js';

const FIRST_SEGMENT = '0000000000000000-0000000000000000.wal';
const MISSING_LEASE = 999n;
const SNAPSHOT_COUNT = 25;
const BUMP = 2_000_000_000;
const DATABASE = join('member', 'snap', 'db');

/** Changes which entries a database of etcd claims to have. */
export async function setStoredIndex(path: string, index: number): Promise<void> {
  const [bytes, name] = [await readFile(path), 'consistent_index'];
  for (let at = bytes.indexOf(name); at >= 0; at = bytes.indexOf(name, at + 1)) {
    bytes.writeBigUInt64BE(BigInt(index), at + name.length);
  }
  await writeFile(path, bytes);
}

/** Runs a new cluster through its life, and returns what its clients were told. */
export async function live(cluster: AgedCluster, directory: string): Promise<AgedRecord> {
  const life = new Life(cluster, directory);
  try {
    await (cluster.shape === 'cluster' ? life.inCluster() : life.alone());
  } finally {
    await life.end();
  }
  const { requests, changes, revision, compacted } = life.clients;
  return { requests, changes, revision, compacted, olderCopies: life.olderCopies };
}

/** Sends one of each kind of request that readers of a log could get wrong. */
async function round(clients: RecordingClients, number: number): Promise<void> {
  const own = `/app/${number}/`;
  for (const name of ['a', 'b', 'c', 'tree/x', 'tree/y']) await clients.put('alice', own + name);
  await clients.put('bob', '/app/config');
  await clients.put('root', `/other/large-${number}`, 0n, clients.newValue(4_500));
  await clients.put('guest', '/app/config');
  await clients.delete('guest', `${own}a`);
  await clients.delete('bob', `${own}a`);
  await clients.delete('guest', `${own}a`);
  await clients.delete('alice', `${own}a`);
  await clients.swap('alice', [`${own}lock`], 0);
  await clients.swap('bob', [`${own}lock`], 0);
  const read = clients.modRevision('/app/config');
  await clients.swap('alice', ['/app/config', `${own}d`, `${own}e`], read);
  await clients.swap('bob', ['/app/config'], read);
  await clients.swap('bob', ['/app/config'], read, `${own}conflict`);
  const lease = await clients.grant('alice');
  await clients.put('alice', `${own}session`, lease);
  await clients.put('alice', `${own}orphan`, MISSING_LEASE);
  await clients.delete('alice', `${own}tree/`);
  if (number % 2 === 1) await clients.revoke('root', clients.leases.at(-2) ?? 0n);
  if (number > 0) await clients.delete('bob', `/app/${number - 1}/b`);
  await clients.put('bob', `${own}c`);
}

class Life {
  readonly clients = new RecordingClients();
  readonly olderCopies: AgedRecord['olderCopies'][number][] = [];
  readonly #cluster: AgedCluster;
  readonly #directory: string;
  readonly #running = new Map<AgedMember, RunningMember>();
  #rounds = 0;
  #snapshotCount = SNAPSHOT_COUNT;

  constructor(cluster: AgedCluster, directory: string) {
    this.#cluster = cluster;
    this.#directory = directory;
  }

  async alone(): Promise<void> {
    const { clients } = this;
    const { shape, members } = this.#cluster;
    const [member] = members;
    await this.#start(member);
    await this.#begin(member);
    await clients.compact();
    await this.#round();
    await this.#stop('SIGTERM', member);
    await this.#keepCopy();
    if (shape === 'restored') await this.#restore(member);
    await this.#start(member);
    await this.#round();
    await clients.root.maintenance.defragment();
    await this.#round();
    await clients.root.auth.userAdd({ name: 'late', password: PASSWORD });
    await this.#round();
    await this.#stop('SIGKILL', member);
    await this.#keepCopy();
    if (shape === 'skipped' || shape === 'repeated') await this.#slip(member);
    await this.#start(member);
    if (this.#purges) {
      const isPurged = async () =>
        (await readdir(member.walDirectory)).filter(isSegment).length <= 3;
      await until('the log is purged', isPurged);
      if ((await readdir(member.walDirectory)).includes(FIRST_SEGMENT))
        throw new Error('too short');
    }
    await this.#round();
    await clients.compact();
    await this.#round();
    await this.#stop('SIGTERM', member);
  }

  async inCluster(): Promise<void> {
    const { clients } = this;
    const { members } = this.#cluster;
    const [first, second, third] = members as [AgedMember, AgedMember, AgedMember];
    await this.#start(...members);
    await this.#begin(first);
    await this.#lead(second);
    await this.#stop('SIGKILL', first);
    await this.#keepCopy();
    await this.#round();
    await this.#round();
    // A member that restarts has no entries before its snapshot, so it must send the snapshot.
    await this.#stop('SIGKILL', second, third);
    await this.#start(first, second, third);
    await this.#round();
    const nobody = await refusingAddress();
    const learner = { peerURLs: [`http://${nobody.text}`], isLearner: true };
    const { member } = await clients.root.cluster.memberAdd(learner);
    await clients.root.cluster.memberRemove(member?.ID ?? 0n);
    nobody.release();
    await this.#lead(first);
    await this.#writeInVain(first, [second, third]);
    await this.#start(second, third);
    await clients.put('alice', '/app/config');
    await this.#start(first);
    await this.#round();
    await clients.compact();
    await clients.root.maintenance.defragment();
    await this.#round();
    await this.#stop('SIGKILL', ...members);
  }

  async end(): Promise<void> {
    this.clients.close();
    await Promise.all([...this.#running.values()].map((member) => member.stop()));
  }

  get #purges(): boolean {
    return this.#cluster.shape === 'purged' || this.#cluster.shape === 'wal-dir';
  }

  async #begin(member: AgedMember): Promise<void> {
    await this.clients.put('root', '/app/oldest');
    await this.clients.put('root', '/app/config');
    await this.clients.enableAuth();
    await this.clients.connect(this.#endpoint(member));
    await this.#round();
  }

  async #restore({ name, dataDirectory, peerUrl }: AgedMember): Promise<void> {
    const minor = Number(this.#cluster.server.at(-1)) as RealMinor;
    const bump = minor === 4 ? 0 : BUMP;
    await rm(dataDirectory, { recursive: true });
    const words = [
      ...['snapshot', 'restore', join(this.#directory, 'older-0', DATABASE), '--skip-hash-check'],
      ...[`--data-dir=${dataDirectory}`, `--name=${name}`, `--initial-cluster=${name}=${peerUrl}`],
      `--initial-advertise-peer-urls=${peerUrl}`,
      ...(bump === 0 ? [] : [`--bump-revision=${bump}`, '--mark-compacted']),
    ];
    await promisify(execFile)(realRelease(minor)?.filesProgram ?? '', words, {
      env: REAL_ENVIRONMENT,
    });
    this.clients.revision += bump;
  }

  /** Leaves what a crash does if the database's index and its changes are not saved together. */
  async #slip(member: AgedMember): Promise<void> {
    const { clients } = this;
    const path = join(member.dataDirectory, DATABASE);
    const before = await readFile(path);
    // A start would refuse an index below that of a snapshot.
    this.#snapshotCount = 1000;
    await this.#start(member);
    this.#snapshotCount = SNAPSHOT_COUNT;
    const index = await clients.lastIndex();
    await clients.put('root', '/app/slipped');
    await clients.swap('root', ['/app/2/c'], clients.modRevision('/app/2/c'));
    await clients.delete('root', '/app/3/c');
    await this.#stop('SIGTERM', member);
    if (this.#cluster.shape === 'repeated') {
      await setStoredIndex(path, index);
      clients.revision += 1;
      return;
    }
    const last = await appliedIndexOf(nodeFs, path);
    await writeFile(path, before);
    await setStoredIndex(path, last);
    clients.revision -= 3;
  }

  #round(): Promise<void> {
    return round(this.clients, this.#rounds++);
  }

  /** Makes the leader write an entry that no other member gets, and kills all members. */
  async #writeInVain(leader: AgedMember, followers: readonly AgedMember[]): Promise<void> {
    const { clients } = this;
    const index = (await clients.lastIndex()) + 1;
    const [key, value] = ['/app/config', clients.newValue()];
    await Promise.all(followers.map((member) => this.#running.get(member)?.stop()));
    const answer = clients.root.kv.put({ key, value }).then(
      () => 'acknowledged',
      () => 'failed',
    );
    const name = (await readdir(leader.walDirectory)).filter(isSegment).sort().at(-1) ?? '';
    const isWritten = async () => (await readFile(join(leader.walDirectory, name))).includes(value);
    await until('the leader has written the entry', isWritten);
    await this.#running.get(leader)?.stop();
    clients.close();
    if ((await answer) !== 'failed') throw new Error('a write without a majority was acknowledged');
    const outcome = 'not-committed';
    clients.requests.push({ index, kind: 'put', user: 'root', outcome, keys: [key], value });
    for (const member of [leader, ...followers]) this.#running.delete(member);
  }

  /** Starts members, and connects the clients to the first of them. */
  async #start(...members: AgedMember[]): Promise<void> {
    const flags = [`--snapshot-count=${this.#snapshotCount}`, '--strict-reconfig-check=false'];
    if (this.#purges) flags.push('--max-wals=3');
    for (const member of members) {
      this.#running.set(member, await spawnAgedMember(this.#cluster, member, flags));
    }
    for (const member of members) await this.#running.get(member)?.untilServing();
    const endpoint = this.#endpoint(members[0] as AgedMember);
    await until('the cluster has its version', async () => {
      const { etcdserver, etcdcluster } = (await (
        await fetch(`http://${endpoint}/version`)
      ).json()) as Record<string, string>;
      return etcdcluster?.slice(0, 4) === etcdserver?.slice(0, 4);
    });
    await this.clients.connect(endpoint);
  }

  /** Stops members once their databases have all changes. */
  async #stop(signal: NodeJS.Signals, ...members: AgedMember[]): Promise<void> {
    for (const member of members) {
      await this.#asRoot(member, async ({ kv, maintenance }) => {
        await kv.range({ key: '/' });
        await maintenance.hash();
      });
    }
    await Promise.all(members.map((member) => this.#running.get(member)?.stop(signal)));
    for (const member of members) {
      this.#running.delete(member);
      await recutLog(member.walDirectory);
      await trimDatabase(member.dataDirectory);
    }
  }

  /** Makes a member the leader, and connects the clients to it. */
  async #lead(wanted: AgedMember): Promise<void> {
    const status = (member: AgedMember) =>
      this.#asRoot(member, ({ maintenance }) => maintenance.status());
    const id = (await status(wanted)).header?.memberId ?? 0n;
    for (const member of this.#running.keys()) {
      const { header, leader } = await status(member);
      if (leader === id || leader !== header?.memberId) continue;
      await this.#asRoot(member, ({ maintenance }) => maintenance.moveLeader(id));
    }
    await until(`${wanted.name} leads`, async () => (await status(wanted)).leader === id);
    await this.clients.connect(this.#endpoint(wanted));
  }

  async #asRoot<T>(member: AgedMember, work: (client: Client) => Promise<T>): Promise<T> {
    const client = new Client({
      endpoints: [this.#endpoint(member)],
      environment: {},
      user: 'root',
      password: PASSWORD,
      callTimeoutMillis: PATIENCE_MILLIS,
      dialTimeoutMillis: PATIENCE_MILLIS,
    });
    try {
      return await work(client);
    } finally {
      client.close();
    }
  }

  async #keepCopy(): Promise<void> {
    const { dataDirectory, walDirectory } = this.#cluster.members[0];
    const directory = join(this.#directory, `older-${this.olderCopies.length}`);
    await cp(dataDirectory, directory, { recursive: true });
    await cp(walDirectory, join(directory, 'member', 'wal'), { recursive: true });
    this.olderCopies.push({ revision: this.clients.revision, directory });
  }

  #endpoint(member: AgedMember): string {
    return this.#running.get(member)?.endpoint ?? '';
  }
}

/** bbolt grows its file by 16 MB at a time. Only the pages in use are kept. */
async function trimDatabase(dataDirectory: string): Promise<void> {
  const database = await openDatabase(nodeFs, dataDirectory);
  await database.close();
  if (database.kind === 'bbolt') await truncate(database.path, database.bytes);
}

function isSegment(name: string): boolean {
  return name.endsWith('.wal');
}
