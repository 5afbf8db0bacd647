import { packingText } from '../../../base/packing.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { BackupDamage } from '../../archives/damage.js';
import { DATABASE_HEAD_BYTES, isDatabaseHead } from '../../archives/database-head.js';
import { type Chunks, type Decoders, openLayers } from '../../archives/layers.js';
import { UnpackRefusal } from '../../archives/refusal.js';
import { decrypted } from '../../encryption/encryption.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';

/* Finds the snapshot in a file that has no manifest, and that another tool may have made. */

const BEGIN = '-----BEGIN AGE ENCRYPTED FILE-----';
const END = '-----END AGE ENCRYPTED FILE-----';
/**
 * The longest line that is accepted in the text form of age (`age --armor`). A valid line has only
 * 64 characters.
 */
const MAX_LINE_CHARACTERS = 1024;

const UNPACK_HINT = 'unpack it, and name the snapshot; etcdkit unpacks age, gzip, zip and zstd';

/** A file holds something, but no database. */
export class NoSnapshotInside extends BackupDamage {
  constructor() {
    super('it does not contain an etcd snapshot');
  }
}

interface SnapshotOptions {
  readonly fs: Fs;
  /** Only needed if the file is encrypted. */
  readonly keys: DecryptionKeys | undefined;
  /** Size limit of the snapshot, and of each form in between. */
  readonly maxBytes: number;
  /**
   * Start of the paths of temporary files. A zip archive has its table of contents at the end and
   * cannot be read as a stream, so it is first copied to such a file.
   */
  readonly temporaryPrefix: string;
  readonly signal: AbortSignal | undefined;
}

/**
 * Yields the snapshot in a file that any tool may have made. Removes age, gzip, zip and zstd, in
 * the order that the content shows.
 * @throws BackupDamage, BackupKeyError, UnpackRefusal, and the errors of `file`
 */
export async function* withoutLayers(file: Chunks, options: SnapshotOptions): Chunks {
  const { fs, keys, maxBytes, signal, temporaryPrefix } = options;
  const decoders: Decoders = {
    age: (chunks) => decrypted(chunks, keys),
    'armored age': unarmored,
    async *zip(chunks, depth) {
      const { unzipped, viaFile } = await import('../../archives/zip.js');
      yield* viaFile(fs, chunks, `${temporaryPrefix}.${depth}`, unzipped);
    },
  };
  const headBytes = DATABASE_HEAD_BYTES;
  const content = await openLayers(file, { decoders, headBytes, maxBytes, signal });
  try {
    const { start, packing, depth } = content;
    if (packing !== undefined) throw new UnpackRefusal(packingText(packing), UNPACK_HINT);
    // If the unpacked content does not begin like a database, refuse it now. Otherwise up to
    // `maxBytes` would be written to disk before anybody notices.
    const isOther = depth > 0 && start.length >= headBytes && !isDatabaseHead(start);
    if (isOther) throw new NoSnapshotInside();
    yield* content.chunks;
  } finally {
    await content.close();
  }
}

/**
 * Decodes the text form of age (`age --armor`) as a stream. The decryption that follows finds any
 * changed or missing line.
 * @throws BackupDamage, and the errors of `chunks`
 */
async function* unarmored(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let unfinished = '';
  for await (const chunk of chunks) {
    const lines = (unfinished + Buffer.from(chunk).toString('latin1')).split(/\r?\n/);
    unfinished = lines.pop() ?? '';
    if (unfinished.length > MAX_LINE_CHARACTERS) {
      throw new BackupDamage('it cannot be decrypted: its text form has a line that is too long');
    }
    yield Buffer.from(lines.filter((line) => line !== BEGIN && line !== END).join(''), 'base64');
  }
}
