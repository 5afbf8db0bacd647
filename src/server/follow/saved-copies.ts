import { join } from 'node:path';
import { errorMessage } from '../../base/errors.js';
import { humanizeBytes } from '../../base/go-format.js';
import { openDatabaseImage } from '../../member/snapshots/database-image.js';
import { withHash } from '../../storage/snap/snapshot-checksum.js';
import { refusal } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { temporaryPath, writeFile } from './source-snapshot.js';

/** With this many saved copies, a member waits for the operator before it replaces another. */
const MAX_SAVED_COPIES = 10;
/** Free space that a saved copy leaves for the log and the database, in bytes. */
const RESERVED_BYTES = 128 * 1024 * 1024;
const SAVED_NAME = /^earlier-copy(?:-(\d+))?\.db$/;

/**
 * The snapshots that a member has made of copies before they were replaced. Each may have writes that
 * exist nowhere else, so only the operator removes one.
 */
export class SavedCopies {
  /** As of the last {@link look}, the oldest first. */
  paths: readonly string[] = [];
  readonly #parts: FollowParts;
  #last: { readonly copy: bigint; readonly revision: number; readonly path: string } | undefined;

  constructor(parts: FollowParts) {
    this.#parts = parts;
  }

  /** Returns the number of the next copy. */
  async look(): Promise<number> {
    const { fs, directory } = this.#parts;
    const found = (await fs.readDirectory(directory))
      .flatMap((name) => {
        const match = SAVED_NAME.exec(name);
        return match === null ? [] : [{ name, number: Number(match[1] ?? 1) }];
      })
      .sort((a, b) => a.number - b.number);
    this.paths = found.map(({ name }) => join(directory, name));
    return (found.at(-1)?.number ?? 0) + 1;
  }

  /**
   * Saves the present copy, unless it is saved already.
   * @throws RpcError FailedPrecondition if it cannot; the copy must then not be replaced
   */
  async save(signal: AbortSignal): Promise<void> {
    const { member, directory, logger } = this.#parts;
    const { copy, revision } = member.following.state;
    const number = await this.look();
    const last = this.#last;
    if (last?.copy === copy && last.revision === revision && this.paths.includes(last.path)) return;
    const path = join(directory, `earlier-copy${number === 1 ? '' : `-${number}`}.db`);
    try {
      if (this.paths.length >= MAX_SAVED_COPIES) {
        throw new Error(
          `${directory} has ${this.paths.length} earlier copies; move or delete some`,
        );
      }
      await this.#write(path, signal);
    } catch (error) {
      throw refusal(`the copy is kept until it can be saved: ${errorMessage(error)}`);
    }
    this.#last = { copy, revision, path };
    await this.look();
    logger.warn('saved the earlier copy as a snapshot', { path, revision });
  }

  async #write(path: string, signal: AbortSignal): Promise<void> {
    const { member, fs, directory } = this.#parts;
    const needed = member.backend.size().inUse + RESERVED_BYTES;
    if (((await fs.availableBytes?.(directory)) ?? needed) < needed) {
      throw new Error(`${directory} needs ${humanizeBytes(needed)} of free space`);
    }
    const image = await openDatabaseImage(member, () => !signal.aborted);
    if (image === undefined) throw signal.reason;
    const temporary = temporaryPath(this.#parts);
    try {
      await writeFile(fs, temporary, withHash(untilAborted(image.blocks(), signal)), true);
      await fs.rename(temporary, path);
    } finally {
      image.close();
      if ((await fs.stat(temporary)) !== undefined) await fs.remove(temporary);
    }
    await fs.syncDirectory(directory);
  }
}

/** A member that stops does not wait for a large file. */
async function* untilAborted(
  blocks: AsyncIterable<Buffer>,
  signal: AbortSignal,
): AsyncGenerator<Buffer> {
  for await (const block of blocks) {
    signal.throwIfAborted();
    yield block;
  }
}
