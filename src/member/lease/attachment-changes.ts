import type { KeyText } from '../../base/bytes.js';

/**
 * Records the keys that the entry being applied attaches to or detaches from leases. This lets
 * readers still see each lease's keys as they were before that entry.
 */
export class AttachmentChanges {
  /**
   * Maps each changed key to the lease that it had before the entry, or to 0n if it had no lease.
   * Undefined if no entry is being applied.
   */
  #leaseBefore: Map<KeyText, bigint> | undefined;

  begin(): void {
    this.#leaseBefore = new Map();
  }

  end(): void {
    this.#leaseBefore = undefined;
  }

  /** Records the lease of `key`. Call it before the key is attached or detached. */
  note(key: KeyText, lease: bigint): void {
    const before = this.#leaseBefore;
    if (before !== undefined && !before.has(key)) before.set(key, lease);
  }

  /** Returns the keys of a lease as readers see them, without the changes of the current entry. */
  visible(id: bigint, attached: ReadonlySet<KeyText>): ReadonlySet<KeyText> {
    const before = this.#leaseBefore;
    if (before === undefined || before.size === 0) return attached;
    const keys = new Set(attached);
    for (const [key, lease] of before) {
      if (lease === id) keys.add(key);
      else keys.delete(key);
    }
    return keys;
  }
}
