/** Asks the members for what shows whether they have the same keys. */

import { humanizeBytes } from '../../../base/go-format.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { HashFacts, LogPosition } from '../facts.js';
import { areAllEqual, MAX_HASHED_BYTES } from '../key-comparison.js';
import type { ClusterAccess, ExaminedServer } from './examined-server.js';
import type { Omissions } from './omissions.js';

/** A compaction that is under way makes the hashes of healthy members differ for a moment. */
const RETRY_MILLIS = 1000;

interface ComparedKeys {
  readonly positions: ReadonlyMap<ExaminedServer, LogPosition>;
  /** Undefined if they were not asked for, or a member did not give its own. */
  readonly hashes: readonly HashFacts[] | undefined;
}

export async function compareKeys(
  voters: readonly ExaminedServer[],
  { callOptions, hashesAnySize }: ClusterAccess,
  omissions: Omissions,
): Promise<ComparedKeys> {
  const servers = voters.flatMap((server) => {
    const { client, status } = server;
    return client && status ? { server, client, status } : [];
  });
  const positions = new Map<ExaminedServer, LogPosition>();
  if (servers.length < 2) return { positions, hashes: undefined };

  const readHashes = async (): Promise<HashFacts[]> => {
    const revisions = await Promise.all(
      servers.map(async ({ client }) => (await statusOf(client, callOptions)).revision),
    );
    const hashes: HashFacts[] = [];
    // One at a time, so that the other members keep a quorum that is not blocked.
    for (const { client, status } of servers) {
      const hash = await hashAt(client, Math.min(...revisions), callOptions);
      hashes.push({ memberId: status.memberId, ...hash });
    }
    return hashes;
  };
  try {
    // One entry of a standby copies many revisions of its source.
    const ordinary = servers.filter(({ status }) => status.follow === undefined);
    await Promise.all(
      ordinary.map(async ({ server, client }) => {
        positions.set(server, await positionOf(client, callOptions));
      }),
    );
    const bytes = Math.max(...servers.map(({ status }) => status.usedBytes));
    if (bytes > MAX_HASHED_BYTES && !hashesAnySize) {
      omissions.add(
        `hashes of the keys: etcd blocks writes while it hashes ${humanizeBytes(bytes)}; to accept that, add --compare-hashes`,
      );
      return { positions, hashes: undefined };
    }
    const hashes = await readHashes();
    if (areAllEqual(hashes)) return { positions, hashes };
    await new Promise<void>((resolve) => nodeClock.setTimer(RETRY_MILLIS, resolve));
    return { positions, hashes: await readHashes() };
  } catch (error) {
    omissions.addError('hashes of the keys', error);
    return { positions, hashes: undefined };
  }
}

async function statusOf(client: Client, callOptions: () => CallOptions) {
  const { header, raftIndex, raftAppliedIndex } = await client.maintenance.status(callOptions());
  return { revision: header?.revision ?? 0, raftIndex, raftAppliedIndex };
}

/** The revision is read after the lower bound of its index, and before the upper one. */
async function positionOf(client: Client, callOptions: () => CallOptions): Promise<LogPosition> {
  const { raftAppliedIndex: minIndex } = await statusOf(client, callOptions);
  const { revision } = await statusOf(client, callOptions);
  const { raftIndex: maxIndex } = await statusOf(client, callOptions);
  return { revision, minIndex, maxIndex };
}

/** A member that has compacted the revision is asked for its newest, so that none drops out. */
async function hashAt(
  client: Client,
  revision: number,
  callOptions: () => CallOptions,
): Promise<Omit<HashFacts, 'memberId'>> {
  try {
    const { hash, compactRevision } = await client.maintenance.hashKv(revision, callOptions());
    return { hash, revision, compactRevision };
  } catch (error) {
    if (!isEtcdError(error, 'Compacted')) throw error;
    const { hash, compactRevision, header } = await client.maintenance.hashKv(0, callOptions());
    return { hash, revision: header?.revision ?? 0, compactRevision };
  }
}
