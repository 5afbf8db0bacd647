import { ToolError } from '../../../base/tool-error.js';
import type { StoredObject } from './stored-object.js';

/**
 * A restore reads all its objects first, so that a compaction of the source cannot stop it half-way.
 * The facts about each stay in memory, which this limits. For their values see `held-values.ts`.
 */
const MAX_RESTORED_OBJECTS = 250_000;

/** A restore would be larger than a limit. Nothing of it was written. */
export class RestoreTooLargeError extends ToolError {
  override readonly name = 'RestoreTooLargeError';

  constructor(message: string) {
    super('failed', message, { hint: 'restore in parts, with --namespace or --kind' });
  }
}

/**
 * The objects of one restore by their paths (keys without the registry prefix), with a limit on
 * their number.
 */
export class ObjectSet {
  readonly #objects = new Map<string, StoredObject>();

  get size(): number {
    return this.#objects.size;
  }

  get(path: string): StoredObject | undefined {
    return this.#objects.get(path);
  }

  /**
   * Adds an object, or replaces the one with its path.
   * @param object from `Registry.hold` or `Registry.getAll`
   * @throws RestoreTooLargeError
   */
  add(object: StoredObject): void {
    this.delete(object.path);
    this.#objects.set(object.path, object);
    if (this.size <= MAX_RESTORED_OBJECTS) return;
    throw new RestoreTooLargeError(
      `one restore takes at most ${MAX_RESTORED_OBJECTS} Kubernetes objects`,
    );
  }

  delete(path: string): void {
    this.#objects.delete(path);
  }

  /** Returns a copy, so that the set may change while it is visited. */
  all(): StoredObject[] {
    return [...this.#objects.values()];
  }
}
