/** Maximum size of a message on a stream, in bytes; the same limit as in etcd. */
export const MAX_STREAM_MESSAGE_BYTES = 512 * 1024 * 1024;

/** Thrown for an invalid frame. The connection must then be closed. */
export class FrameError extends Error {
  override readonly name = 'FrameError';
}

/** @throws FrameError if a frame announces more than `limit` bytes */
export function checkFrameLength(length: number, limit: number): void {
  if (length > limit) throw new FrameError('rafthttp: error limit exceeded');
}
