import { type Message, MessageType, newMessage } from '../../raft/types.js';

/*
 * A member whose database is damaged asks another member for its state. etcd's protocol has no such
 * request, so these messages are Raft messages with a special context. A request is the rejection of
 * an append that was never sent, which etcd and earlier releases ignore.
 */

const CONTEXTS = {
  /** Asks for a snapshot. */
  request: Buffer.from('etcdkit: state request'),
  /** Answers a request: the snapshot is being made or sent. */
  offer: Buffer.from('etcdkit: state offer'),
  /** The snapshot itself. Its sender need not be the leader, so Raft must never get it. */
  state: Buffer.from('etcdkit: state'),
} as const;

export type StateMessageKind = keyof typeof CONTEXTS;

const KINDS = Object.keys(CONTEXTS) as StateMessageKind[];

export function stateMessage(kind: StateMessageKind, from: bigint, to: bigint): Message {
  const message = newMessage(kind === 'state' ? MessageType.Snap : MessageType.AppResp, to);
  message.from = from;
  message.reject = kind !== 'state';
  message.context = CONTEXTS[kind];
  return message;
}

/** Returns undefined for Raft's own messages. */
export function stateMessageKind({ type, context }: Message): StateMessageKind | undefined {
  if (context.length === 0 || (type !== MessageType.AppResp && type !== MessageType.Snap)) {
    return undefined;
  }
  return KINDS.find((kind) => CONTEXTS[kind].equals(context));
}
