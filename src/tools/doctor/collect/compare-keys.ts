/** Asks the members for what shows whether they have the same keys. */

import { humanizeBytes } from '../../../base/go-format.js';
import { sleep } from '../../../base/platform/time/real-timers.js';
import { ToolError } from '../../../base/tool-error.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import { formatId } from '../../../member/membership/member.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { ResponseHeader } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Facts, HashFacts, LogPosition, ServerStatus } from '../facts.js';
import { areAllEqual, MAX_HASHED_BYTES } from '../key-comparison.js';
import type { ClusterAccess, ExaminedServer } from './examined-server.js';
import type { Omissions } from './omissions.js';

/** A compaction that is under way makes the hashes of healthy members differ for a moment. */
const RETRY_MILLIS = 1000;
/** Asks for a hash at the member's newest revision. */
const NEWEST = 0;

interface ComparedKeys extends Pick<Facts, 'hashes' | 'hashProblem'> {
  readonly positions: ReadonlyMap<ExaminedServer, LogPosition>;
}

interface Voter {
  readonly server: ExaminedServer;
  readonly client: Client;
  /** As it was when the examination began. */
  readonly status: ServerStatus;
  readonly callOptions: () => CallOptions;
}

/** @param caughtUp the servers that have answered a linearizable read */
export async function compareKeys(
  servers: readonly ExaminedServer[],
  caughtUp: readonly ExaminedServer[],
  { callOptions, hashesAnySize }: ClusterAccess,
  omissions: Omissions,
): Promise<ComparedKeys> {
  const voters = servers.flatMap((server) => {
    const { client, status } = server;
    return client && status ? { server, client, status, callOptions } : [];
  });
  const positions = new Map<ExaminedServer, LogPosition>();
  if (voters.length < 2) return { positions, hashes: undefined };

  try {
    // One entry of a standby copies many revisions of its source.
    const ordinary = voters.filter(({ status }) => status.follow === undefined);
    await Promise.all(
      ordinary.map(async (voter) => positions.set(voter.server, await positionOf(voter))),
    );
    const bytes = Math.max(...voters.map(({ status }) => status.usedBytes));
    if (bytes > MAX_HASHED_BYTES && !hashesAnySize) {
      omissions.add(
        `hashes of the keys: etcd blocks writes while it hashes ${humanizeBytes(bytes)}; to accept that, add --compare-hashes`,
      );
      const hashProblem = 'the hashes of a large database need `doctor --compare-hashes`';
      return { positions, hashes: undefined, hashProblem };
    }
    const hashes = await readHashes(voters, caughtUp);
    if (areAllEqual(hashes)) return { positions, hashes };
    await sleep(RETRY_MILLIS);
    return { positions, hashes: await readHashes(voters, caughtUp) };
  } catch (error) {
    omissions.addError('hashes of the keys', error);
    return { positions, hashes: undefined, hashProblem: `no hashes: ${errorText(error)}` };
  }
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
  // One at a time, so that the other members keep a quorum that is not blocked.
  for (const { voter, revision } of all) {
    const isAtOwn = revision < common || (isIdle && revision === common);
    hashes.push(await hashAt(voter, isAtOwn ? NEWEST : common));
  }
  return hashes;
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
  const { client, status, callOptions } = voter;
  try {
    const { hash, compactRevision, header } = await client.maintenance.hashKv(asked, callOptions());
    const newest = revisionIn(header, voter);
    const revision = asked === NEWEST ? newest : asked;
    return { memberId: status.memberId, hash, revision, compactRevision };
  } catch (error) {
    if (asked === NEWEST || !isEtcdError(error, 'Compacted')) throw error;
    return hashAt(voter, NEWEST);
  }
}
