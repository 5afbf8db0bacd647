/** Walks through the files in archives, and accounts for those that cannot be unpacked. */

import { errorMessage } from '../../../base/errors.js';
import { packingText } from '../../../base/packing.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { ToolError } from '../../../base/tool-error.js';
import { charged, filesOfArchive } from '../../archives/archive.js';
import { isDatabaseHead } from '../../archives/database-head.js';
import { type Chunks, type Content, openLayers } from '../../archives/layers.js';
import { type UnpackBudget, UnpackRefusal } from '../../archives/refusal.js';
import type { Account } from './account.js';
import { isNeverLog } from './file-names.js';

/** A bundle may have an archive for each node, with archives of old logs in it. */
const MAX_NESTED_ARCHIVES = 3;
const JOURNAL_MAGIC = 'LPKSHHRH';
const PROGRAM_MAGIC = '\x7fELF';

export interface LogFile {
  /** For a file in an archive, the archive's name comes first. */
  readonly name: string;
  /** Set for a regular file on disk. */
  readonly path?: string | undefined;
  /** Whether the user has named this very file. */
  readonly isNamed: boolean;
  readonly chunks: Chunks;
}

export interface Walk {
  readonly account: Account;
  readonly budget: UnpackBudget;
  /** Gets each file that may be a log, unpacked, with its first bytes. */
  read(file: LogFile, start: Buffer): Promise<void>;
}

/** @throws UnpackRefusal, ToolError, and the system's error if a named file cannot be read */
export async function walk(file: LogFile, context: Walk, nesting = 0): Promise<void> {
  if (!file.isNamed && isNeverLog(file.name)) {
    context.account.skippedFiles++;
    return;
  }
  let content: Content | undefined;
  try {
    content = await openLayers(file.chunks);
    const isArchive = content.packing === 'tar' || content.packing === 'zip';
    if (isArchive) await walkArchive(file, content, context, nesting);
    else await readContent(file, content, context);
  } catch (error) {
    const isWrongArgument = file.isNamed && isSystemError(error) && error.syscall !== undefined;
    if (isWrongArgument || error instanceof UnpackRefusal || error instanceof ToolError)
      throw error;
    // One damaged file must not hide what the others show. The libraries have no class for damage.
    context.account.addUnread(file.name, `it cannot be read to its end: ${errorMessage(error)}`);
  } finally {
    await content?.close();
  }
}

async function walkArchive(
  archive: LogFile,
  packed: Content,
  context: Walk,
  nesting: number,
): Promise<void> {
  if (nesting === MAX_NESTED_ARCHIVES) {
    throw new UnpackRefusal(
      `it nests more than ${MAX_NESTED_ARCHIVES} archives`,
      'unpack it first',
    );
  }
  for await (const file of filesOfArchive(packed, archive.path, context.budget)) {
    const name = `${archive.name}/${file.name.replace(/^\.?\//, '')}`;
    // macOS keeps the attributes of a file in another one beside it.
    if (!file.isRegular || /\/\._[^/]*$/.test(name)) continue;
    if (file.size === 0) {
      context.account.addWithoutEtcd(name);
    } else if (file.content !== undefined) {
      await walk({ name, isNamed: false, chunks: chunksOf(file.content) }, context, nesting + 1);
    } else {
      context.account.addUnread(
        name,
        'it is stored with a password or in an unknown encoding; unpack the archive first',
      );
    }
  }
}

async function readContent(
  file: LogFile,
  { start, packing, chunks, depth }: Content,
  context: Walk,
): Promise<void> {
  const { account, budget } = context;
  const magic = start.toString('latin1', 0, JOURNAL_MAGIC.length);
  if (packing !== undefined) {
    account.addUnread(file.name, `${packingText(packing)}; unpack it first`);
  } else if (magic === JOURNAL_MAGIC) {
    account.addUnread(file.name, 'it is a binary journal; print it with journalctl --file');
  } else if (magic.startsWith(PROGRAM_MAGIC) || isDatabaseHead(start)) {
    account.skippedFiles++;
  } else {
    await context.read({ ...file, chunks: depth > 0 ? charged(chunks, budget) : chunks }, start);
  }
}

async function* chunksOf(open: () => AsyncIterable<Uint8Array>): Chunks {
  yield* open();
}
