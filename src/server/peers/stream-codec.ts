import { type Message, MessageType, NONE } from '../../raft/types.js';
import type { ByteQueue } from './byte-queue.js';
import type { FrameBatch } from './frame-batch.js';
import { MessageStreamDecoder, MessageStreamEncoder } from './message-stream-codec.js';
import { MsgAppStreamDecoder, MsgAppStreamEncoder } from './msgapp-stream-codec.js';

/** The two kinds of stream between members, as named in the URL path. */
export type StreamKind = 'msgapp' | 'message';

export const STREAM_KINDS: readonly StreamKind[] = ['msgapp', 'message'];

/** Names of the streams in log lines. */
export const STREAM_TITLES: Readonly<Record<StreamKind, string>> = {
  msgapp: 'stream MsgApp v2',
  message: 'stream Message',
};

/** Encodes the frames of one connection. */
export interface StreamEncoder {
  encode(message: Message, batch: FrameBatch): void;
  /** Writes a frame that only keeps the connection alive. */
  encodeLinkHeartbeat(batch: FrameBatch): void;
}

/** Decodes the frames of one connection. */
export interface StreamDecoder {
  /**
   * Returns the next message, or undefined if more bytes are needed. After an error the decoder
   * must not be used again.
   * @throws FrameError, DecodeError
   */
  decode(queue: ByteQueue): Message | undefined;
}

export function createEncoder(kind: StreamKind): StreamEncoder {
  return kind === 'msgapp' ? new MsgAppStreamEncoder() : new MessageStreamEncoder();
}

/**
 * @param local id of this member, which reads the stream
 * @param peer id of the member that writes it
 */
export function createDecoder(kind: StreamKind, local: bigint, peer: bigint): StreamDecoder {
  return kind === 'msgapp' ? new MsgAppStreamDecoder(local, peer) : new MessageStreamDecoder();
}

/** Whether a message only keeps the connection alive. Such messages are not passed to Raft. */
export function isLinkHeartbeat({ type, from, to }: Message): boolean {
  return type === MessageType.Heartbeat && from === NONE && to === NONE;
}
