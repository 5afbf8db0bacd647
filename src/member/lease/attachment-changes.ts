import type { KeyText } from '../../base/bytes.js';

/**
 * Records which keys are attached to or detached from leases by the entry that is being applied, so
 * that readers still see each lease's keys as they were before that entry.
 */
export class AttachmentChanges {
  /**
   * The lease that each changed key had before the entry, or 0n if it had none. Undefined while no
   * entry is being applied.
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
