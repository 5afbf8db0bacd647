import { randomUUID } from 'node:crypto';
import { closeSync, openSync, unlinkSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { errorMessage } from '../../errors.js';
import { ToolError } from '../../tool-error.js';
import { NoRoomError } from './no-room.js';
import { nodeFs } from './node-fs.js';
import { RoomGuard } from './room.js';
import { readFully } from './sync-file.js';

/** Keeps blocks of bytes for later: the first in memory, and the rest in a temporary file. */
export class Spool {
  readonly #path = join(tmpdir(), `etcdkit-spool-${randomUUID()}`);
  readonly #guard = new RoomGuard(nodeFs, this.#path);
  #freeMemoryBytes: number;
  #descriptor: number | undefined;
  #fileBytes = 0;

  constructor(maxMemoryBytes: number) {
    this.#freeMemoryBytes = maxMemoryBytes;
  }

  /**
   * Stores a copy of a block, and returns the function that reads it.
   * @throws ToolError if the temporary file cannot be written
   */
  add(block: Buffer): () => Buffer {
    const { length } = block;
    if (length <= this.#freeMemoryBytes) {
      this.#freeMemoryBytes -= length;
      const copy = Buffer.from(block);
      return () => copy;
    }
    const position = this.#fileBytes;
    const descriptor = this.#append(block);
    return () => readFully(descriptor, Buffer.allocUnsafe(length), position);
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }

  #append(block: Buffer): number {
    try {
      this.#guard.takeSync(block.length);
      if (this.#descriptor === undefined) {
        this.#descriptor = openSync(this.#path, 'wx+', 0o600);
        // Without a name, the file disappears in whatever way the process ends.
        unlinkSync(this.#path);
      }
      // By position, because a write that has failed may have left a part of its block.
      for (let at = 0; at < block.length;)
        at += writeSync(this.#descriptor, block, at, block.length - at, this.#fileBytes + at);
      this.#fileBytes += block.length;
      return this.#descriptor;
    } catch (cause) {
      const message = `a temporary file cannot be written: ${errorMessage(cause)}`;
      const hint = cause instanceof NoRoomError ? undefined : 'TMPDIR says where it is written';
      throw new ToolError('io', message, { cause, hint });
    }
  }
}
