import { uint32BeAt } from '../../../base/bytes.js';
import { GrpcCode, RpcError } from '../../proto/errors.js';

/** Length of the prefix of each message: a compression flag and the message length. */
export const MESSAGE_PREFIX_BYTES = 5;

/** The only compression that the server supports, as a value of `grpc-encoding`. */
export const GZIP = 'gzip';

/** Limits and encoding of the messages of a call. */
export interface MessageRules {
  /** Maximum size of a message, in bytes. */
  readonly maxBytes: number;
  /** The call's `grpc-encoding`, or an empty string if messages are not compressed. */
  readonly encoding: string;
}

/** Writes the prefix of a message. Returns the position after it. */
export function writePrefix(
  target: Buffer,
  at: number,
  length: number,
  isCompressed = false,
): number {
  target[at] = isCompressed ? 1 : 0;
  target[at + 1] = length >>> 24;
  target[at + 2] = length >>> 16;
  target[at + 3] = length >>> 8;
  target[at + 4] = length;
  return at + MESSAGE_PREFIX_BYTES;
}

/** Returns the message with its prefix. */
export function frameMessage(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(MESSAGE_PREFIX_BYTES + message.length);
  frame.set(message, writePrefix(frame, 0, message.length));
  return frame;
}

/**
 * Reads the prefix of a message and returns the message length.
 * @throws RpcError with the error text of Go's gRPC library if the message is not allowed
 */
export function checkPrefix(bytes: Buffer, at: number, rules: MessageRules): number {
  const flag = bytes[at] ?? 0;
  if (flag > 1) {
    throw new RpcError(GrpcCode.Internal, `grpc: received unexpected payload format ${flag}`);
  }
  const length = uint32BeAt(bytes, at + 1);
  if (length > rules.maxBytes) {
    const text = `grpc: received message larger than max (${length} vs. ${rules.maxBytes})`;
    throw new RpcError(GrpcCode.ResourceExhausted, text);
  }
  if (flag === 1 && isIdentity(rules.encoding)) {
    const text = 'grpc: compressed flag set with identity or empty encoding';
    throw new RpcError(GrpcCode.Internal, text);
  }
  return length;
}

/** Whether messages with this `grpc-encoding` are not compressed. */
export function isIdentity(encoding: string): boolean {
  return encoding === '' || encoding === 'identity';
}
