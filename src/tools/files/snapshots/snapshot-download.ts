import type { SnapshotResponse } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SnapshotChecksum, SnapshotSaveError } from './snapshot-save.js';

/*
 * Copies the snapshot that a member sends to where `snapshot save` puts it: a `SnapshotFile`, or a
 * stream such as standard output.
 */

export interface SnapshotDestination {
  write(chunk: Uint8Array, remainingBytes: number): Promise<void>;
  /**
   * Called after the last chunk.
   * @throws SnapshotSaveError if the hash at the end of the snapshot is wrong
   */
  finish(): Promise<void>;
}

export interface DownloadedSnapshot {
  readonly size: number;
  /** The server's storage version; empty if the server does not report it. */
  readonly version: string;
}

export interface DownloadListener {
  /** Called when the first chunk has arrived, with the size of the database. */
  readonly onBegin: (total: number) => void;
  readonly onProgress: ((received: number, total: number) => void) | undefined;
}

/**
 * Writes all chunks of a snapshot to a destination. The caller then calls its `finish`.
 * @throws SnapshotSaveError, and the errors of the call
 */
export async function downloadSnapshot(
  responses: AsyncIterable<SnapshotResponse>,
  destination: SnapshotDestination,
  { onBegin, onProgress }: DownloadListener,
): Promise<DownloadedSnapshot> {
  let size = 0;
  let version: string | undefined;
  for await (const response of responses) {
    if (version === undefined) onBegin(response.blob.length + response.remainingBytes);
    version ??= response.version;
    size += response.blob.length;
    await destination.write(response.blob, response.remainingBytes);
    onProgress?.(size, size + response.remainingBytes);
  }
  return { size, version: version ?? '' };
}

/**
 * Returns a destination that passes the chunks on as they come. What was written to a stream cannot
 * be taken back, but a wrong hash is still reported, so that the command fails.
 */
export function streamDestination(
  write: (chunk: Uint8Array) => Promise<void>,
): SnapshotDestination {
  const checksum = new SnapshotChecksum();
  return {
    write: async (chunk) => {
      checksum.update(chunk);
      await write(chunk);
    },
    finish: async () => {
      const problem = checksum.problem();
      if (problem !== undefined) throw new SnapshotSaveError(problem);
    },
  };
}
