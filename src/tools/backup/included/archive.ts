import { buffer } from 'node:stream/consumers';
import { Header, Pax } from 'tar/core/raw';
import { oneByOne, sha256Of } from '../../../base/chunks.js';
import { errorMessage } from '../../../base/errors.js';
import { FileTree, type TreeEntry } from '../../../base/platform/files/file-tree.js';
import type { TreeLimits } from '../../../base/platform/files/read-tree.js';
import { shownText } from '../../../base/shown-key.js';
import { BackupDamage } from '../../archives/damage.js';
import { type ArchivedFile, tarFiles } from '../../archives/tar.js';
import { decrypted, encrypted } from '../../encryption/encryption.js';
import type { DecryptionKeys, EncryptionKeys } from '../../encryption/encryption-keys.js';
import {
  type BackupStore,
  listedInstead,
  readStored,
  StoreError,
  writeStored,
} from '../../stores/store.js';
import { type Archive, archiveFile, CHECKSUM_CHARACTERS } from './archive-name.js';

/* Writes and reads the archives of included files. They never touch a disk unencrypted. */

/** All files are held in memory, and a backup follower reads them at every interval. */
export const ARCHIVE_LIMITS: TreeLimits = { maxBytes: 32 * 1024 * 1024, maxEntries: 5000 };
/** The most that headers, a long path and padding add to an entry. */
const MAX_OVERHEAD_BYTES = 8 * 1024;
const MAX_STORED_BYTES = ARCHIVE_LIMITS.maxBytes + ARCHIVE_LIMITS.maxEntries * MAX_OVERHEAD_BYTES;
const BLOCK_BYTES = 512;
const TAR_TYPES = { file: 'File', directory: 'Directory', link: 'SymbolicLink' } as const;
const KINDS = ['file', 'directory', 'link'] as const;

/** @throws StoreError */
export async function storeArchive(
  store: BackupStore,
  facts: Omit<Archive, 'file' | 'checksum'>,
  tree: FileTree,
  keys: EncryptionKeys,
): Promise<Archive> {
  const tar = Buffer.concat([...tree.entries.flatMap(blocksOf), Buffer.alloc(2 * BLOCK_BYTES)]);
  const content = await buffer(encrypted(oneByOne([tar]), keys));
  const checksum = await checksumOf(content);
  const file = archiveFile({ ...facts, checksum });
  await writeStored(store, file, content).catch((error: unknown) =>
    listedInstead(store, file, error),
  );
  return { ...facts, checksum, file };
}

function blocksOf({
  path,
  kind,
  content,
  uid,
  gid,
  mode,
  modifiedMillis,
}: TreeEntry): Uint8Array[] {
  const body = kind === 'file' ? content : Buffer.alloc(0);
  const fields = {
    path: path.slice(1) + (kind === 'directory' ? '/' : ''),
    uid,
    gid,
    ...(kind === 'link' && { linkpath: content.toString() }),
  };
  const mtime = new Date(Math.max(0, modifiedMillis));
  const block = Buffer.alloc(BLOCK_BYTES);
  const header = new Header({ ...fields, mode, mtime, size: body.length, type: TAR_TYPES[kind] });
  const needsPax = header.encode(block);
  const padding = Buffer.alloc((BLOCK_BYTES - (body.length % BLOCK_BYTES)) % BLOCK_BYTES);
  return [...(needsPax ? [new Pax(fields).encode()] : []), block, body, padding];
}

/**
 * Returns the encrypted bytes of an archive, which are checked without a key.
 * @throws BackupDamage, StoreError
 */
export async function readArchiveFile(
  store: BackupStore,
  { file, checksum }: Archive,
): Promise<Buffer> {
  const content = await readStored(store, file, MAX_STORED_BYTES).catch((cause: unknown) => {
    const isMissing = cause instanceof StoreError && cause.isMissing;
    throw isMissing ? new BackupDamage(`${file} is missing`, { cause }) : cause;
  });
  if ((await checksumOf(content)) !== checksum)
    throw new BackupDamage(`${file} does not have the SHA-256 in its name`);
  return content;
}

/**
 * Reads and checks an archive.
 * @throws BackupDamage, BackupKeyError, StoreError
 */
export async function readArchive(
  store: BackupStore,
  archive: Archive,
  keys: DecryptionKeys | undefined,
): Promise<FileTree> {
  const content = await readArchiveFile(store, archive);
  const tar = await buffer(decrypted(oneByOne([content]), keys));
  try {
    const tree = new FileTree();
    for await (const archived of tarFiles(oneByOne([tar]))) {
      const entry = await entryOf(archived);
      // Whoever has the public key can make an archive, so its paths are not trusted.
      if (entry === undefined || !tree.add(entry))
        throw new Error(`it has the unsafe entry ${shownText(archived.name)}`);
    }
    return tree;
  } catch (cause) {
    throw new BackupDamage(`${archive.file} is invalid: ${errorMessage(cause)}`, { cause });
  }
}

/** Returns undefined for what {@link storeArchive} never writes: devices, hard links and holes. */
async function entryOf({
  name,
  size,
  header,
  content,
}: ArchivedFile): Promise<TreeEntry | undefined> {
  const kind = KINDS.find((each) => TAR_TYPES[each] === header?.type);
  if (header === undefined || kind === undefined || size !== (header.size ?? 0)) return undefined;
  const { uid = 0, gid = 0, mode = 0, mtime, linkpath = '' } = header;
  return {
    path: `/${name.replace(/\/+$/, '')}`,
    kind,
    content: content === undefined ? Buffer.from(linkpath) : await buffer(content()),
    uid,
    gid,
    mode,
    modifiedMillis: mtime?.getTime() ?? 0,
  };
}

async function checksumOf(content: Buffer): Promise<string> {
  return (await sha256Of(oneByOne([content]))).slice(0, CHECKSUM_CHARACTERS);
}
