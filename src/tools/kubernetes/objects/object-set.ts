import { ToolError } from '../../../base/tool-error.js';
import type { StoredObject } from './stored-object.js';

/**
 * A restore reads all its objects into memory first, so that a compaction of the source cannot stop
 * it half-way. These are the limits for their number and their total size.
 */
const MAX_RESTORED_OBJECTS = 250_000;
const MAX_RESTORED_BYTES = 1024 * 1024 * 1024;

/** A restore would be larger than a limit. Nothing of it was written. */
export class RestoreTooLargeError extends ToolError {
  override readonly name = 'RestoreTooLargeError';

  constructor(message: string) {
    super('failed', message, { hint: 'restore in parts, with --namespace or --kind' });
  }
}

/**
 * The objects of one restore by their paths (keys without the registry prefix), with a limit on
 * their number and size.
 */
export class ObjectSet {
  readonly #objects = new Map<string, StoredObject>();
  #bytes = 0;

  get size(): number {
    return this.#objects.size;
  }

  get(path: string): StoredObject | undefined {
    return this.#objects.get(path);
  }

  /**
   * Adds an object, or replaces the one with its path.
   * @throws RestoreTooLargeError
   */
  add(object: StoredObject): void {
    this.delete(object.path);
    this.#objects.set(object.path, object);
    this.#bytes += object.keyValue.value.length;
    if (this.size <= MAX_RESTORED_OBJECTS && this.#bytes <= MAX_RESTORED_BYTES) return;
    throw new RestoreTooLargeError(
      `one restore takes at most ${MAX_RESTORED_OBJECTS} Kubernetes objects and ${MAX_RESTORED_BYTES / 2 ** 30} GiB`,
    );
  }

  delete(path: string): void {
    this.#bytes -= this.#objects.get(path)?.keyValue.value.length ?? 0;
    this.#objects.delete(path);
  }

  /** Returns a copy, so that the set may change while it is visited. */
  all(): StoredObject[] {
    return [...this.#objects.values()];
  }
}
