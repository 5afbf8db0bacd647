import { dirname, join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { type OperationOptions, runStep } from '../../../base/operation.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { NoRoomError } from '../../../base/platform/files/no-room.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { withOpenFile } from '../../../base/platform/files/whole-file.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { TIMES_FILE } from '../../../storage/revision-times.js';
import { archivedFiles } from '../../archives/archive.js';
import { UnpackBudget, UnpackRefusal } from '../../archives/refusal.js';
import type { ArchivedFile } from '../../archives/tar.js';

/*
 * Unpacks a member's files from an archive into the layout of a data directory. A file is recognized
 * by the last part of its name, and the directories in the archive never become paths.
 */

const UNPACK_HINT = 'unpack it, and name the directory of one member';
const REPACK_HINT = 'make a new archive for each member';
const ZEROS = Buffer.alloc(1024 * 1024);

/** The names of a member's files, by their directory below `member`. */
const FILE_NAMES = {
  wal: /^\w[\w.-]*\.wal(\.broken)?$/,
  snap: /^(db(\.[a-z.]+)?|[0-9a-f-]+\.snap(\.db|\.lmdb)?)$/,
} as const;
const SEGMENT_NAME = /^[0-9a-f]{16}-[0-9a-f]{16}\.wal$/;

export interface ArchiveOptions extends OperationOptions {
  /** The limit for the total size of the files in the archive. */
  readonly maxBytes?: number | undefined;
}

/**
 * Returns the path to read: `target`, which is then a data directory, or the only file of a WAL.
 * @throws ToolError
 */
export async function unpackMember(
  archive: string,
  target: string,
  options: ArchiveOptions,
): Promise<string> {
  const unpacker = new Unpacker(archive, target);
  const budget = new UnpackBudget(options.maxBytes);
  try {
    await runStep(`unpacking ${archive}`, options, async (report) => {
      for await (const file of archivedFiles(nodeFs, archive, budget, report))
        await unpacker.take(file);
    });
  } catch (cause) {
    if (cause instanceof ToolError || options.signal?.aborted) throw cause;
    if (cause instanceof UnpackRefusal) throw cause.about(archive);
    const message = `${archive} cannot be unpacked: ${shownText(errorMessage(cause))}`;
    if (!isSystemError(cause) || cause.syscall === undefined)
      throw new ToolError('invalid-input', message, { cause });
    const hint =
      cause instanceof NoRoomError ? undefined : 'TMPDIR says where archives are unpacked';
    throw new ToolError('io', message, { cause, hint });
  }
  return unpacker.finish();
}

class Unpacker {
  readonly #archive: string;
  readonly #target: string;
  /** The directories in the archive from which `wal` and `snap` are filled. */
  readonly #origins = new Map<string, string>();
  readonly #walNames: string[] = [];
  readonly #written = new Set<string>();
  /** The paths in the archive at which `wal` and `snap` are links. */
  readonly #links = new Map<string, string>();

  constructor(archive: string, target: string) {
    this.#archive = archive;
    this.#target = target;
  }

  async take({ name: path, content }: ArchivedFile): Promise<void> {
    const steps = path.split(/[\\/]/).filter((step) => step !== '.');
    const name = steps.pop() ?? '';
    if (content === undefined && steps.at(-1) === 'member' && Object.hasOwn(FILE_NAMES, name))
      this.#links.set(name, path);
    const part = partOf(name, steps.at(-1));
    if (part === undefined && name !== TIMES_FILE) return;
    if (content === undefined)
      throw this.#refusal(
        `stores ${shownText(path)} as a link, with a password or in an unknown encoding`,
      );
    if (part !== undefined) this.#requireOneMember(part, steps.join('/'));
    // A second member that was appended with `tar -r` has the same paths.
    if (part !== undefined && this.#written.has(name))
      throw this.#refusal(`has ${shownText(path)} twice, perhaps of two members`, REPACK_HINT);
    this.#written.add(name);
    if (part === 'wal') this.#walNames.push(name);
    await writeSparse(join(this.#target, 'member', part ?? '', name), content());
  }

  finish(): string {
    for (const [part, path] of this.#links) {
      if (this.#origins.has(part)) continue;
      throw this.#refusal(
        `stores ${shownText(path)} as a link, without its files`,
        'pack it again with "tar -h", or unpack it and name what is there',
      );
    }
    if (this.#origins.size === 0) {
      const hint = 'if it is a tar archive of a snapshot or of backups, unpack it first';
      throw this.#refusal('has neither a WAL nor the database of a member', hint);
    }
    // Only files with etcd's names are found in a directory.
    const renamed = this.#walNames.filter((name) => !SEGMENT_NAME.test(name));
    const [first, second] = renamed;
    if (first === undefined || renamed.length < this.#walNames.length || this.#origins.has('snap'))
      return this.#target;
    if (second !== undefined)
      throw this.#refusal(`has WAL files of unknown order: ${first} and ${second}`);
    return join(this.#target, 'member', 'wal', first);
  }

  #requireOneMember(part: string, directory: string): void {
    const memberOf = (path: string) => /^(.*member)\/(wal|snap)$/.exec(path)?.[1];
    for (const [otherPart, other] of this.#origins) {
      const members = new Set([memberOf(other), memberOf(directory)].filter(Boolean));
      if (otherPart === part ? other === directory : members.size < 2) continue;
      throw this.#refusal(
        `has the files of several members, in ${shownText(other)} and ${shownText(directory)}`,
      );
    }
    this.#origins.set(part, directory);
  }

  #refusal(phrase: string, hint = UNPACK_HINT): ToolError {
    return new ToolError('invalid-input', `${this.#archive} ${phrase}`, { hint });
  }
}

/** Whether a path in an archive is that of a member's WAL, database or `.snap` file. */
export function isMemberFile(path: string): boolean {
  const [name = '', directory] = path.split(/[\\/]/).reverse();
  return directory === 'member' || partOf(name, directory) !== undefined;
}

/** Returns the directory below `member` to which a file belongs, if it is a member's file. */
function partOf(name: string, directory: string | undefined): string | undefined {
  // A support bundle may have unrelated files such as `logs/db.log`.
  if (name.startsWith('db.') && name !== 'db.lmdb' && directory !== 'snap') return undefined;
  return Object.entries(FILE_NAMES).find(([, pattern]) => pattern.test(name))?.[0];
}

/** Leaves holes for zeros, of which the last file of a WAL has up to 64 MB. */
async function writeSparse(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  await nodeFs.makeDirectory(dirname(path), { recursive: true, mode: 0o700 });
  const opening = { write: true, create: true, truncate: true, mode: 0o600 };
  await withOpenFile(nodeFs, path, opening, async (file) => {
    let size = 0;
    for await (const chunk of chunks) {
      if (!ZEROS.subarray(0, chunk.length).equals(chunk)) await file.write([chunk], size);
      size += chunk.length;
    }
    await file.truncate(size);
  });
}
