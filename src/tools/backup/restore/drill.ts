import { join } from 'node:path';
import { errorMessage, isError } from '../../../base/errors.js';
import { silentLogger } from '../../../base/logger.js';
import { MINUTE } from '../../../base/period.js';
import { isSystemError } from '../../../base/platform/errno.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { nodeRandom } from '../../../base/platform/random/node-random.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { Client } from '../../../client/client.js';
import { planCluster } from '../../../member/bootstrap/new-member.js';
import type { Row } from '../../../storage/backend/backend.js';
import { amendBboltFile } from '../../../storage/bbolt/amend-file.js';
import { readBboltFile } from '../../files/bbolt/read-bbolt.js';
import { restoreSnapshot } from '../../files/snapshot-restore/snapshot-restore.js';
import { readableKeys } from '../manifest.js';
import type { SnapshotFacts } from '../snapshot-facts.js';
import { DrillFailure } from './check-problem.js';

/*
 * A *drill* (`backup verify --drill`) is a trial restore. Checksums show that a backup is
 * unchanged; only a drill shows that a member starts from it and serves the same keys.
 */

/** Time limit of all calls together. Hashing a large database takes the longest. */
const CALLS_MILLIS = 10 * MINUTE;
const LEASE_SECONDS = 60;
const FIRST_KEY = Buffer.of(0);
const ENABLED = Buffer.from('authEnabled');
const NAME = 'default';
/** Nothing connects to these URLs: a single member has no peers. */
const PEER_URLS = ['http://127.0.0.1:2380'];
/**
 * Nothing has to be durable, because the directory is removed afterwards. A database above the
 * default quota must not cause the drill to fail.
 */
const MEMBER_FLAGS = [`--name=${NAME}`, '--unsafe-no-fsync', '--quota-backend-bytes=-1'];

/** A member that serves a restored directory to one client, which `stop` closes. */
interface DrillMember {
  readonly client: Client;
  stop(): Promise<void>;
}

/** Starts a member that has no port. The caller supplies it, as no tool imports the server. */
export type StartMember = (dataDirectory: string, flags: readonly string[]) => Promise<DrillMember>;

/**
 * Restores a snapshot, starts a member on it, and uses it like a client: compares the hash and the
 * number of keys, and tries a read, a watch and a lease.
 * @param path the snapshot file. It is modified if authentication is enabled in the snapshot
 * @throws DrillFailure if a step fails; an ErrnoException if the cause is on this machine
 */
export async function drillSnapshot(
  path: string,
  facts: SnapshotFacts,
  dataDirectory: string,
  start: StartMember,
  signal?: AbortSignal,
): Promise<void> {
  const cluster = planCluster({
    name: NAME,
    peerUrls: new Map([[NAME, PEER_URLS]]),
    advertisedPeerUrls: PEER_URLS,
    token: 'etcdkit-drill',
  });
  try {
    const isChanged = await disableAuthentication(nodeFs, path);
    await restoreSnapshot({
      fs: nodeFs,
      clock: nodeClock,
      logger: silentLogger,
      path,
      dataDirectory,
      walDirectory: join(dataDirectory, 'member', 'wal'),
      cluster,
      format: 'etcdkit',
      skipsHashCheck: isChanged,
      bumpRevision: 0n,
      initialMemoryMapBytes: 0n,
      signal,
    });
    const member = await start(dataDirectory, MEMBER_FLAGS);
    const endCalls = (): void => member.client.close();
    signal?.addEventListener('abort', endCalls);
    try {
      signal?.throwIfAborted();
      await useMember(member, facts);
    } finally {
      signal?.removeEventListener('abort', endCalls);
      await member.stop();
    }
  } catch (error) {
    signal?.throwIfAborted();
    // Rethrow system errors such as a full disk, because they say nothing about the backup.
    const fault = systemErrorIn(error);
    if (fault !== undefined) throw fault;
    throw new DrillFailure(`the drill failed: ${errorMessage(error)}`, { cause: error });
  }
}

/** Returns the failed system call behind an error. */
function systemErrorIn(error: unknown): Error | undefined {
  for (let at = error; isError(at); at = at.cause) if (isSystemError(at)) return at;
  return undefined;
}

/**
 * Disables authentication in the snapshot, because the drill does not know the passwords. Returns
 * whether the file was changed, in which case the hash at its end is no longer valid.
 */
async function disableAuthentication(fs: Fs, path: string): Promise<boolean> {
  const rows = await readBboltFile(fs, path, (file) => file.allRows('auth'));
  const isEnabled = rows.some(([key, value]) => key.equals(ENABLED) && value[0] === 1);
  if (!isEnabled) return false;
  const replaced = rows.map(
    ([key, value]): Row => [key, key.equals(ENABLED) ? Buffer.of(0) : value],
  );
  await amendBboltFile(fs, path, { replaced: new Map([['auth', replaced]]) });
  return true;
}

async function useMember({ client }: DrillMember, facts: SnapshotFacts): Promise<void> {
  // Closing the client also ends a watch that gets no events.
  const limit = nodeClock.setTimer(CALLS_MILLIS, () => client.close());
  try {
    // Disarm any alarms from the snapshot, or the member would refuse the writes below.
    await client.maintenance.alarmDisarmAll();
    await compareKeys(client, facts);
    await tryWatchAndLease(
      client,
      Buffer.from(`etcdkit-drill-${nodeRandom.bytes(8).toString('hex')}`),
    );
  } finally {
    limit.cancel();
  }
}

/**
 * Compares the keys at the backup's revision, because expired leases may have deleted keys since.
 */
async function compareKeys(client: Client, facts: SnapshotFacts): Promise<void> {
  const { revision, compactRevision, hashKv } = facts;
  const keys = readableKeys(facts);
  const answer = await client.maintenance.hashKv(revision);
  // The snapshot may have been taken during a compaction. Until the member has finished that
  // compaction, it hashes more rows, so the hashes cannot be compared.
  if (answer.compactRevision === compactRevision) {
    requireEqual('HashKV', answer.hash, hashKv);
  }
  const all = { key: FIRST_KEY, rangeEnd: FIRST_KEY, revision };
  const { count } = await client.kv.range({ ...all, countOnly: true });
  requireEqual('number of keys', count, keys);
  const { kvs } = await client.kv.range({ ...all, limit: 1 });
  requireEqual('number of keys in a read', kvs.length, Math.min(1, keys));
}

/**
 * Puts a key with a lease, revokes the lease, and waits until a watch reports the put and the
 * deletion.
 */
async function tryWatchAndLease(client: Client, key: Buffer): Promise<void> {
  const watcher = client.watch.watch({ key });
  await watcher.established;
  const { ID } = await client.lease.grant({ TTL: LEASE_SECONDS });
  await client.kv.put({ key, lease: ID });
  await client.lease.revoke(ID);
  let events = 0;
  for await (const update of watcher) {
    if (update.error !== undefined) throw update.error;
    events += update.events.length;
    if (events >= 2) return;
  }
  throw new Error('the watch ended without the events');
}

function requireEqual(what: string, actual: number, expected: number): void {
  if (actual !== expected) {
    throw new Error(`the restored member has the ${what} ${actual} instead of ${expected}`);
  }
}
