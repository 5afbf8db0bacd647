import { type Message, MessageType, newMessage } from '../../raft/types.js';

/*
 * A leader that resigns tells the other members how much time its leases have left. The message is
 * the rejection of an append in the leader's own term. Only that term's leader would act on it, so
 * etcd and earlier releases ignore it.
 */

const MARK = Buffer.from('etcdkit: lease times');
/** An id, and a time as a double. */
const LEASE_BYTES = 16;
/** Further leases start again with their TTL, as all do in etcd. */
export const MAX_HANDED_LEASES = 65_536;

export interface LeaseHandover {
  /** The term of the leader that resigned. */
  readonly term: number;
  /** By lease id. */
  readonly remainingMillis: ReadonlyMap<bigint, number>;
}

export function handoverMessages(
  { term, remainingMillis }: LeaseHandover,
  from: bigint,
  receivers: readonly bigint[],
): Message[] {
  const context = Buffer.alloc(MARK.length + remainingMillis.size * LEASE_BYTES);
  let at = MARK.copy(context);
  for (const [id, millis] of remainingMillis) {
    at = context.writeDoubleBE(millis, context.writeBigInt64BE(id, at));
  }
  const fields = { from, term, reject: true, context };
  return receivers.map((to) => ({ ...newMessage(MessageType.AppResp, to), ...fields }));
}

/** Returns undefined for all other messages. */
export function handoverIn({ type, reject, term, context }: Message): LeaseHandover | undefined {
  if (!reject || type !== MessageType.AppResp) return undefined;
  if (!MARK.equals(context.subarray(0, MARK.length))) return undefined;
  const remainingMillis = new Map<bigint, number>();
  for (let at = MARK.length; at + LEASE_BYTES <= context.length; at += LEASE_BYTES) {
    const millis = context.readDoubleBE(at + 8);
    if (Number.isFinite(millis)) remainingMillis.set(context.readBigInt64BE(at), millis);
  }
  return { term, remainingMillis };
}
