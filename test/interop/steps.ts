import { prefixEnd } from '../../src/base/key-range.js';
import {
  AlarmRequest,
  AlarmRequest_AlarmAction,
  AlarmResponse,
  type AlarmType,
  CompactionRequest,
  CompactionResponse,
  DefragmentRequest,
  DefragmentResponse,
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseLeasesRequest,
  LeaseLeasesResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  MemberAddRequest,
  MemberAddResponse,
  MemberListRequest,
  MemberListResponse,
  MemberRemoveRequest,
  MemberRemoveResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { type RefusingAddress, refusingAddress } from '../support/loopback.js';
import { until } from '../support/until.js';
import type { RawClient } from './raw-client.js';

/** Prepares a server for an invocation, or changes the server while the invocation is running. */
export type Step = (client: RawClient) => Promise<unknown>;

/** The id of the lease that setups use, formatted as in command lines and output. */
export const LEASE = '00000000000004d2';
const LEASE_ID = 1234n;
/** The member id that results from `http://127.0.0.1:2380` and the default token. */
const MEMBER_ID = 0xb71f75320dc06a6cn;
const DEFAULT_TTL_SECONDS = 600;
const EVERYTHING = Buffer.from([0]);

type Bytes = string | Buffer;

function putRequest(key: Bytes, value: Bytes, lease: bigint): PutRequest {
  return PutRequest.create({ key: Buffer.from(key), value: Buffer.from(value), lease });
}

const sendPut = (client: RawClient, request: PutRequest): Promise<PutResponse> =>
  client.send('KV/Put', PutRequest, request, PutResponse);

export function put(key: Bytes, value: Bytes): Step {
  return (client) => sendPut(client, putRequest(key, value, 0n));
}

/** Puts a key that is attached to `LEASE`. */
export function putLeased(key: Bytes, value: Bytes): Step {
  return (client) => sendPut(client, putRequest(key, value, LEASE_ID));
}

export function del(key: Bytes): Step {
  const request = DeleteRangeRequest.create({ key: Buffer.from(key) });
  return (client) =>
    client.send('KV/DeleteRange', DeleteRangeRequest, request, DeleteRangeResponse);
}

/** Grants a lease. The id defaults to `LEASE`. */
export function grant(ttl = DEFAULT_TTL_SECONDS, id = LEASE_ID): Step {
  const request = LeaseGrantRequest.create({ ID: id, TTL: ttl });
  return (client) =>
    client.send('Lease/LeaseGrant', LeaseGrantRequest, request, LeaseGrantResponse);
}

/** Revokes a lease. The id defaults to `LEASE`. */
export function revoke(id = LEASE_ID): Step {
  const request = LeaseRevokeRequest.create({ ID: id });
  return (client) =>
    client.send('Lease/LeaseRevoke', LeaseRevokeRequest, request, LeaseRevokeResponse);
}

/** Compacts at the current revision minus `back`, and waits until the compaction is done. */
export function compact(back = 0): Step {
  return async (client) => {
    const revision = (await currentRevision(client)) - back;
    const request = CompactionRequest.create({ revision, physical: true });
    return client.send('KV/Compact', CompactionRequest, request, CompactionResponse);
  };
}

/** Raises an alarm for the member, whose id is the same on all servers (see `startServers`). */
export function raise(alarm: AlarmType, memberID = MEMBER_ID): Step {
  return (client) =>
    sendAlarm(client, { action: AlarmRequest_AlarmAction.ACTIVATE, memberID, alarm });
}

/** Number of learners that were added to each server so far. */
const learnerCounts = new WeakMap<RawClient, number>();
/**
 * The addresses of learners in the order in which they are added. All servers use these addresses.
 */
const learnerAddresses: Promise<RefusingAddress>[] = [];

/**
 * Adds a learner that never starts. Each learner has a different URL. If a URL were reused within a
 * second, the new learner would get the id of the removed learner, and that id can't be used again.
 */
export const addLearner: Step = async (client) => {
  const count = learnerCounts.get(client) ?? 0;
  learnerCounts.set(client, count + 1);
  learnerAddresses[count] ??= refusingAddress();
  const peerURLs = [`http://${(await learnerAddresses[count]).text}`];
  const request = MemberAddRequest.create({ peerURLs, isLearner: true });
  return client.send('Cluster/MemberAdd', MemberAddRequest, request, MemberAddResponse);
};

/** Removes all members that have not started. */
const removeLearners: Step = async (client) => {
  for (const { ID } of await unstarted(client)) {
    const request = MemberRemoveRequest.create({ ID });
    await client.send('Cluster/MemberRemove', MemberRemoveRequest, request, MemberRemoveResponse);
  }
};

/** Returns the id of the learner that the setup added, formatted as in command lines. */
export async function learnerId(client: RawClient): Promise<string> {
  const [learner] = await unstarted(client);
  return (learner?.ID ?? 0n).toString(16);
}

async function unstarted(client: RawClient) {
  const request = MemberListRequest.create({});
  const method = 'Cluster/MemberList';
  const answer = await client.send(method, MemberListRequest, request, MemberListResponse);
  // 3.4 lists a learner as a voter after an update, so look for members that have not started.
  return answer.members.filter(({ name }) => name === '');
}

/** Fills a server with a small quota until it refuses even an empty value. */
export const fillUp: Step = async (client) => {
  for (const size of [100_000, 1_000, 0]) {
    await disarm(client);
    while (await isTaken(client, size));
  }
};

async function isTaken(client: RawClient, size: number): Promise<boolean> {
  try {
    await sendPut(client, putRequest(`fill${size}`, Buffer.alloc(size), 0n));
    return true;
  } catch (error) {
    if (String(error).includes('database space exceeded')) return false;
    throw error;
  }
}

const sendAlarm = (client: RawClient, partial: Partial<AlarmRequest>): Promise<AlarmResponse> =>
  client.send('Maintenance/Alarm', AlarmRequest, AlarmRequest.create(partial), AlarmResponse);

/** Waits until a key has a value. */
export function awaitValue(key: string, value: string): Step {
  const request = RangeRequest.create({ key: Buffer.from(key) });
  return (client) =>
    until(`${key} is ${value}`, async () => {
      const { kvs } = await client.send('KV/Range', RangeRequest, request, RangeResponse);
      return kvs[0]?.value.toString() === value;
    });
}

/** Waits until there are at least `count` keys with a prefix. */
export function awaitKeys(prefix: string, count: number): Step {
  const key = Buffer.from(prefix);
  const request = RangeRequest.create({ key, rangeEnd: prefixEnd(key), countOnly: true });
  return (client) =>
    until(`${count} keys start with ${prefix}`, async () => {
      const answer = await client.send('KV/Range', RangeRequest, request, RangeResponse);
      return answer.count >= count;
    });
}

/** Returns the current revision. Works even while an alarm is active. */
export async function currentRevision(client: RawClient): Promise<number> {
  const request = RangeRequest.create({ key: Buffer.from('no such key') });
  const { header } = await client.send('KV/Range', RangeRequest, request, RangeResponse);
  return Number(header?.revision ?? 0);
}

/** Deactivates all alarms. */
const disarm: Step = async (client) => {
  const { alarms } = await sendAlarm(client, { action: AlarmRequest_AlarmAction.GET });
  for (const { memberID, alarm } of alarms) {
    await sendAlarm(client, { action: AlarmRequest_AlarmAction.DEACTIVATE, memberID, alarm });
  }
};

/** Deletes all keys and leases. */
export const empty: Step = async (client) => {
  const all = DeleteRangeRequest.create({ key: EVERYTHING, rangeEnd: EVERYTHING });
  await client.send('KV/DeleteRange', DeleteRangeRequest, all, DeleteRangeResponse);
  const list = LeaseLeasesRequest.create({});
  const method = 'Lease/LeaseLeases';
  const { leases } = await client.send(method, LeaseLeasesRequest, list, LeaseLeasesResponse);
  for (const { ID } of leases) {
    // A short lease may have expired meanwhile.
    await revoke(ID)(client).catch((error: unknown) => {
      if (!String(error).includes('requested lease not found')) throw error;
    });
  }
};

/** Frees the space of a full server. */
export const clear: Step = async (client) => {
  await empty(client);
  await compact()(client);
  const request = DefragmentRequest.create({});
  await client.send('Maintenance/Defragment', DefragmentRequest, request, DefragmentResponse);
  await disarm(client);
};

/**
 * Deactivates all alarms and removes all learners. Then writes until the store is at `revision`,
 * which must be higher than the current one, and deletes all keys and leases. The deletion adds one
 * more revision.
 */
export async function advanceTo(client: RawClient, revision: number): Promise<void> {
  await disarm(client);
  await removeLearners(client);
  for (let at = await currentRevision(client); at < revision; at++) await put('pad', '')(client);
  await empty(client);
}
