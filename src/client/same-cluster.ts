import type { Clock } from '../base/platform/time/clock.js';
import { RpcError } from '../protocol/proto/errors.js';
import { type ResponseHeader, WatchCreateRequest } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { CallOptions, StreamCall } from './caller.js';
import type { Client } from './client.js';
import { isUnanswered } from './unanswered.js';

/** A member may be a little behind another one, so the revisions are compared this many times. */
const ROUNDS = 10;
const PAUSE_MILLIS = 50;

/** Whether two clients reach different clusters, two members of one cluster, or the same member. */
export type Kinship = 'different' | 'same-cluster' | 'same-member';

/**
 * Finds out whether two clients reach one cluster. It only reads, and needs no login.
 *
 * Equal cluster ids prove little: all clusters that were started with the same settings have one
 * id, and `--force-new-cluster` keeps it. So both sides must also list the same members, and be at
 * the same point of their history: the second reaches what the first has shown, and then the first
 * reaches that.
 * @throws RpcError if either does not answer
 */
export async function kinshipOf(
  first: Client,
  second: Client,
  callOptions: () => CallOptions,
  clock: Clock,
): Promise<Kinship> {
  const [start, other] = await Promise.all([
    headerOf(first, callOptions()),
    headerOf(second, callOptions()),
  ]);
  if (start.clusterId !== other.clusterId) return 'different';
  const [urls, otherUrls] = await Promise.all([
    clientUrlsOf(first, callOptions()),
    clientUrlsOf(second, callOptions()),
  ]);
  if (urls !== undefined && otherUrls !== undefined && urls !== otherUrls) return 'different';
  const reach = async (client: Client, goal: ResponseHeader) => {
    for (let round = 0; round < ROUNDS; round++) {
      const header = await headerOf(client, callOptions());
      if (header.revision >= goal.revision && header.raftTerm >= goal.raftTerm) return header;
      await new Promise<void>((resolve) => clock.setTimer(PAUSE_MILLIS, resolve));
    }
    return undefined;
  };
  const middle = await reach(second, start);
  if (middle === undefined || (await reach(first, middle)) === undefined) return 'different';
  return start.memberId === other.memberId ? 'same-member' : 'same-cluster';
}

/** Returns the addresses of all members, or undefined if the cluster tells them only to its users. */
async function clientUrlsOf(client: Client, options: CallOptions): Promise<string | undefined> {
  try {
    const { members } = await client.cluster.memberList(false, { ...options, expected: 'any' });
    return members
      .flatMap(({ clientURLs }) => clientURLs)
      .sort()
      .join();
  } catch (error) {
    if (error instanceof RpcError && !isUnanswered(error)) return undefined;
    throw error;
  }
}

/**
 * Returns the header with which a member answers the start of a watch. Unlike `Status`, that works
 * for every user, because a member also sends a header when it refuses the watch.
 */
export async function headerOf(client: Client, options: CallOptions): Promise<ResponseHeader> {
  let call: StreamCall<unknown> | undefined;
  try {
    return await new Promise<ResponseHeader>((resolve, reject) => {
      const listener = {
        onMessage: ({ header }: { readonly header?: ResponseHeader | undefined }) =>
          header ? resolve(header) : reject(new Error('the answer has no header')),
        onClose: (error: unknown) => reject(error ?? new Error('the server has ended the watch')),
      };
      client.caller.bidiStream(SERVICES.watch.watch, options, listener).then((opened) => {
        call = opened;
        const value = WatchCreateRequest.create({ key: Buffer.from([0]) });
        opened.send({ requestUnion: { $case: 'createRequest', value } });
      }, reject);
    });
  } finally {
    call?.cancel();
  }
}
