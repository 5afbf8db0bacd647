import { join } from 'node:path';
import type { BackendCopies } from '../../storage/backend/backend.js';
import { restoreSteps, type StateRestorer } from '../../storage/mvcc/restore.js';
import {
  type SaveSnapshotDatabaseOptions,
  saveSnapshotDatabase,
} from '../../storage/snap/snapshot-database.js';
import { snapshotDatabaseName } from '../../storage/snap/snapshot-file.js';
import { storedIndexOf } from '../apply/consistent-index.js';
import type { NewState } from './replace-state.js';
import { Turns, type TurnsParts } from './turns.js';

export interface ReceivedCopiesOptions extends SaveSnapshotDatabaseOptions {
  readonly clock: TurnsParts['clock'];
  readonly copies: BackendCopies;
  readonly newRestorer: () => StateRestorer;
}

/**
 * Stores the copies of database files that leaders send with their snapshots. A leader does not
 * verify what it copies, so each copy is verified before Raft learns of it. That pass also builds the
 * key index.
 */
export class ReceivedCopies {
  readonly #options: ReceivedCopiesOptions;
  /** The key index of the last copy, until that is installed or released. */
  #last: { readonly index: number; readonly restorer: StateRestorer } | undefined;
  #isReceiving = false;

  constructor(options: ReceivedCopiesOptions) {
    this.#options = options;
  }

  /** @throws Error if the copy is damaged or cannot be stored; nothing of it is kept */
  async save(index: number, blocks: AsyncIterable<Buffer>): Promise<void> {
    // Two leaders' files may differ at the same index, and the key index must be that of the file.
    if (this.#isReceiving) throw new Error('another copy of a database is being received');
    this.#isReceiving = true;
    this.#last = undefined;
    try {
      const restorer = this.#options.newRestorer();
      const isNew = await saveSnapshotDatabase(this.#options, index, blocks, {
        format: 'lmdb',
        verify: (path) => this.#read(path, index, restorer),
      });
      if (isNew) this.#last = { index, restorer };
    } finally {
      this.#isReceiving = false;
    }
  }

  /** Returns the state at `index`; undefined if no copy came with that snapshot. */
  async take(index: number): Promise<NewState | undefined> {
    const { fs, directory, copies, newRestorer } = this.#options;
    const known = this.#last?.index === index ? this.#last.restorer : undefined;
    this.releaseBefore(index + 1);
    const path = join(directory, snapshotDatabaseName(index, 'lmdb'));
    if ((await fs.stat(path)) === undefined) return undefined;
    const restorer = known ?? newRestorer();
    if (known === undefined) await this.#read(path, index, restorer);
    return { restorer, replace: (adopt) => copies.replaceWith(path, adopt) };
  }

  releaseBefore(index: number): void {
    if (this.#last !== undefined && this.#last.index < index) this.#last = undefined;
  }

  async #read(path: string, index: number, restorer: StateRestorer): Promise<void> {
    const reader = await this.#options.copies.open(path);
    try {
      // The copy becomes the database by a rename, so after a crash nothing could correct this.
      const stored = storedIndexOf(reader);
      if (stored < index) throw new Error(`the database ends at entry ${stored}, before ${index}`);
      const turns = new Turns(this.#options);
      for (const _ of restoreSteps(reader.visitKeys(restorer.visit), restorer)) await turns.yield();
    } finally {
      reader.close();
    }
  }
}
