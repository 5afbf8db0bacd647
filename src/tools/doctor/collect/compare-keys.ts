/** Asks the members for what shows whether they have the same keys. */

import { sleep } from '../../../base/platform/time/real-timers.js';
import { ToolError } from '../../../base/tool-error.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import { formatId } from '../../../member/membership/member.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { ResponseHeader } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Facts, HashFacts, LogPosition, ServerStatus } from '../facts.js';
import { areAllEqual } from '../key-comparison.js';
import { isSlowNow } from '../slowness/evidence/symptoms.js';
import { tracksOf } from '../slowness/evidence/tracks.js';
import type { ClusterAccess, ExaminedServer } from './examined-server.js';
import type { Omissions } from './omissions.js';

/** A compaction that is under way makes the hashes of healthy members differ for a moment. */
const RETRY_MILLIS = 1000;
/** Asks for a hash at the member's newest revision. */
const NEWEST = 0;
/**
 * An etcd member applies no write while it hashes its keys: 0.3 s for each gigabyte that is in the
 * page cache, and longer for the rest. It still takes part in Raft, so the other members serve.
 * Above this size, its own clients notice the wait.
 */
const LARGE_BYTES = 256 * 1024 * 1024;
/**
 * The time limit of a hash allows for a disk that reads 20 MB a second. etcd finishes a hash that
 * its client has abandoned, so giving up early would save the member nothing.
 */
const HASHED_BYTES_PER_MILLI = 20_000;

/**
 * When a large database is hashed. The default is `never`, because a caller that examines a cluster
 * again and again would hold up its writes each time.
 */
export type LargeHashes = 'always' | 'unless-slow' | 'never';

/** The voting members that answer. */
export interface Voters {
  readonly all: readonly ExaminedServer[];
  /** Those that have answered a linearizable read. */
  readonly caughtUp: readonly ExaminedServer[];
}

interface Voter {
  readonly server: ExaminedServer;
  readonly client: Client;
  /** As it was when the examination began. */
  readonly status: ServerStatus;
  readonly callOptions: () => CallOptions;
}

/** Returns none for a single member, which has nothing to be compared with. */
function comparable(servers: readonly ExaminedServer[], { callOptions }: ClusterAccess): Voter[] {
  const voters = servers.flatMap((server) => {
    const { client, status } = server;
    return client && status ? { server, client, status, callOptions } : [];
  });
  return voters.length < 2 ? [] : voters;
}

/** Reads how far each member is. That costs nothing, and shows some differences without a hash. */
export async function readPositions(
  servers: readonly ExaminedServer[],
  access: ClusterAccess,
  omissions: Omissions,
): Promise<ReadonlyMap<ExaminedServer, LogPosition>> {
  const positions = new Map<ExaminedServer, LogPosition>();
  // One entry of a standby copies many revisions of its source.
  const ordinary = comparable(servers, access).filter(({ status }) => status.follow === undefined);
  await Promise.all(
    ordinary.map(async (voter) => positions.set(voter.server, await positionOf(voter))),
  ).catch((error: unknown) => omissions.addError('revisions of the members', error));
  return positions;
}

/**
 * Asks for the hashes of the members' keys. Call it after all measurements, which would otherwise
 * report the delay that it causes.
 */
export async function compareKeys(
  { all, caughtUp }: Voters,
  facts: Facts,
  access: ClusterAccess,
  largeHashes: LargeHashes = 'never',
): Promise<Pick<Facts, 'hashes' | 'hashProblem'>> {
  const voters = comparable(all, access);
  if (voters.length === 0 || facts.skipped?.includes('data')) return { hashes: undefined };
  if (voters.some(isLarge) && largeHashes !== 'always') {
    const cost = 'the hash of a large database holds up writes';
    if (largeHashes === 'never')
      return { hashes: undefined, hashProblem: `${cost}, so only \`etcdkit doctor\` asks for it` };
    if (tracksOf(facts).some(isSlowNow)) {
      const hashProblem = `${cost}, and the cluster is already slow; --compare-hashes accepts that`;
      return { hashes: undefined, hashProblem };
    }
  }
  try {
    const hashes = await readHashes(voters, caughtUp);
    if (areAllEqual(hashes)) return { hashes };
    await sleep(RETRY_MILLIS);
    return { hashes: await readHashes(voters, caughtUp) };
  } catch (error) {
    return { hashes: undefined, hashProblem: `no hashes: ${errorText(error)}` };
  }
}

function isLarge({ status }: Voter): boolean {
  return status.usedBytes > LARGE_BYTES;
}

async function readHashes(
  voters: readonly Voter[],
  caughtUp: readonly ExaminedServer[],
): Promise<HashFacts[]> {
  const all = await Promise.all(
    voters.map(async (voter) => ({ voter, revision: (await statusOf(voter)).revision })),
  );
  // The old revision of a member that is cut off would hide what the others have written since.
  const current = all.filter(
    ({ voter }) => caughtUp.length === 0 || caughtUp.includes(voter.server),
  );
  const common = Math.min(...current.map(({ revision }) => revision));
  // For the revision of a compaction, etcd answers with the hash that it computed back then.
  const isIdle = current.every(({ voter, revision }) =>
    [voter.status.revision, revision].every((each) => each === common),
  );
  const hashes: HashFacts[] = [];
  // One at a time, so that clients always find members that are not held up.
  for (const { voter, revision } of all) {
    const isAtOwn = revision < common || (isIdle && revision === common);
    hashes.push(await hashAt(voter, isAtOwn ? NEWEST : common));
    if (isLarge(voter) && caughtUp.includes(voter.server)) await catchUp(voter);
  }
  return hashes;
}

/** Waits until a member has applied the writes that its hash has held up. */
async function catchUp(voter: Voter): Promise<void> {
  try {
    await voter.client.kv.range({ key: 'health', countOnly: true }, patientOptions(voter));
  } catch (error) {
    // A member checks the permission only after it has caught up.
    if (!isEtcdError(error, 'PermissionDenied')) throw error;
  }
}

/** Returns the options of a call that may take as long as reading the whole database. */
function patientOptions({ callOptions, status }: Voter): CallOptions {
  const options = callOptions();
  if (options.deadlineMillis === undefined) return options;
  const readMillis = Math.round(status.usedBytes / HASHED_BYTES_PER_MILLI);
  return { ...options, deadlineMillis: options.deadlineMillis + readMillis };
}

/** A proxy may pass each call on to another member, whose answer must not count for this one. */
function revisionIn(header: ResponseHeader | undefined, { server, status }: Voter): number {
  if (header !== undefined && formatId(header.memberId) === status.memberId) return header.revision;
  throw new ToolError('failed', `different members answer at ${server.endpoint}`);
}

async function statusOf(voter: Voter) {
  const { client, callOptions } = voter;
  const { header, raftIndex, raftAppliedIndex } = await client.maintenance.status(callOptions());
  return { revision: revisionIn(header, voter), raftIndex, raftAppliedIndex };
}

/** The revision is read after the lower bound of its index, and before the upper one. */
async function positionOf(voter: Voter): Promise<LogPosition> {
  const { raftAppliedIndex: minIndex } = await statusOf(voter);
  const { revision } = await statusOf(voter);
  const { raftIndex: maxIndex } = await statusOf(voter);
  return { revision, minIndex, maxIndex };
}

/** A member that has compacted the revision is asked for its newest, so that none drops out. */
async function hashAt(voter: Voter, asked: number): Promise<HashFacts> {
  const { client, status } = voter;
  try {
    const { hash, compactRevision, header } = await client.maintenance.hashKv(
      asked,
      patientOptions(voter),
    );
    const newest = revisionIn(header, voter);
    const revision = asked === NEWEST ? newest : asked;
    return { memberId: status.memberId, hash, revision, compactRevision };
  } catch (error) {
    if (asked === NEWEST || !isEtcdError(error, 'Compacted')) throw error;
    return hashAt(voter, NEWEST);
  }
}
