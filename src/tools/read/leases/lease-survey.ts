import { type KeyText, keyText } from '../../../base/bytes.js';
import { sharedPrefixLength } from '../../../base/key-coverage.js';
import { nodeRandom } from '../../../base/platform/random/node-random.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { sleep } from '../../../base/platform/time/real-timers.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import { directoryOf } from '../list-level.js';

/* Finds out the TTL and the keys of many leases. A cluster tells these for only one lease at a time. */

/** A follower passes each question on to the leader, so both must have time left for their clients. */
const PACE = { requests: 25, millis: 25 } as const;

export interface AttachedKeys {
  readonly keys: number;
  /** The deepest directory that has them all. */
  readonly directory: KeyText;
}

export const NO_KEYS: AttachedKeys = { keys: 0, directory: '' };

/** Only a lease that has a key can be refused for it. */
const UNREAD_KEYS: AttachedKeys = { keys: 1, directory: '' };

export interface SurveyedLease extends AttachedKeys {
  readonly id: bigint;
  /** As granted. Null if backups lack it. */
  readonly ttlSeconds: number | null;
  /** Empty if it was granted without a login; undefined if no record tells. */
  grantor?: string | undefined;
}

export interface LeaseSurvey {
  readonly leases: readonly SurveyedLease[];
  /** How many leases each of these stands for: 1, unless they are a random sample. */
  readonly weight: number;
  /** How many of them have keys that the user may not read. Each counts as having one. */
  readonly unread?: number;
}

/** A survey of a cluster ends at the first of these, and is then a sample. */
export interface SurveyLimits {
  readonly leases: number;
  readonly millis: number;
}

export function withKey({ keys, directory }: AttachedKeys, key: KeyText): AttachedKeys {
  return { keys: keys + 1, directory: sharedDirectory(keys === 0 ? key : directory, key) };
}

export function sharedDirectory(one: KeyText, other: KeyText): KeyText {
  return directoryOf(one.slice(0, sharedPrefixLength(one, other)), '/');
}

/**
 * Asks a cluster about leases in a random order, at most a thousand a second.
 * @throws RpcError
 */
export async function surveyCluster(
  client: Client,
  ids: readonly bigint[],
  limits: SurveyLimits,
  callOptions: () => CallOptions,
): Promise<LeaseSurvey> {
  const deadline = nodeClock.monotonicMillis() + limits.millis;
  const unasked = [...ids];
  const leases: SurveyedLease[] = [];
  let unread = 0;
  const ask = async (id: bigint): Promise<void> => {
    const timeToLive = (keys: boolean) => client.lease.timeToLive({ ID: id, keys }, callOptions());
    const withKeys = await timeToLive(true).catch((error: unknown) => {
      if (!isEtcdError(error, 'PermissionDenied')) throw error;
    });
    const answer = withKeys ?? (await timeToLive(false));
    // It has ended since the list was made.
    if (answer.grantedTTL === 0) return;
    if (!withKeys) unread++;
    const attached = withKeys
      ? withKeys.keys.map((key) => keyText(key)).reduce(withKey, NO_KEYS)
      : UNREAD_KEYS;
    leases.push({ id, ttlSeconds: answer.grantedTTL, ...attached });
  };
  let asked = 0;
  while (unasked.length > 0 && asked < limits.leases && nodeClock.monotonicMillis() < deadline) {
    const some = takeAtRandom(unasked, Math.min(PACE.requests, limits.leases - asked));
    asked += some.length;
    await Promise.all([...some.map(ask), sleep(PACE.millis)]);
  }
  return { leases, weight: asked === 0 ? 1 : ids.length / asked, unread };
}

function takeAtRandom(ids: bigint[], count: number): bigint[] {
  return Array.from({ length: Math.min(count, ids.length) }, () => {
    const at = nodeRandom.integer(ids.length);
    const taken = ids[at] as bigint;
    ids[at] = ids.at(-1) as bigint;
    ids.pop();
    return taken;
  });
}
