import { keyText } from '../../base/bytes.js';
import type { Revision } from '../../client/feed/revision-feed.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { Event_EventType } from '../../protocol/proto/gen/mvccpb/kv.js';
import { claimKey } from './claims.js';
import type { FollowParts } from './follow-parts.js';
import { rangeFields } from './followed-keys.js';
import { NAMED_KEYS, NamedKeys } from './named-keys.js';
import { SourceChanges } from './source-changes.js';

const TAKEN_BYTES = 1024 * 1024;

/**
 * Finds the changes of moved keys that the source has accepted since the promotion. The result is
 * not replicated, because a promoted cluster may have members of etcd. A new leader finds it again.
 */
export class LateWrites {
  readonly found = new NamedKeys();
  readonly #parts: FollowParts;
  #checked: number | undefined;

  constructor(parts: FollowParts) {
    this.#parts = parts;
  }

  /** Returns when the changes must be looked for in another way; the caller then calls it again. */
  async watch(signal: AbortSignal, onWatching: () => void): Promise<void> {
    const { member, source } = this.#parts;
    const { state } = member.following;
    const { clusterId } = await source.position();
    // Another cluster under the same address has other revisions, and other clients.
    if (clusterId !== state.sourceClusterId) return;
    const after = this.#checked ?? state.revision;
    const feed = await SourceChanges.open(source, { after, wantsPreviousValues: true, signal });
    try {
      onWatching();
      for (;;) for (const revision of await feed.take(TAKEN_BYTES)) await this.#examine(revision);
    } catch (error) {
      if (!isEtcdError(error, 'Compacted')) throw error;
      await this.#examineKeys(after, signal);
    } finally {
      feed.end();
    }
  }

  async #examine({ revision, events }: Revision): Promise<void> {
    const { source, keys, logger } = this.#parts;
    const own = claimKey(this.#parts);
    const moved = events.flatMap(({ kv }) => (kv && keys.isMoved(keyText(kv.key)) ? [kv.key] : []));
    // The deletion of the moved keys writes the claim in each of its transactions.
    const isOurs = events.some(({ kv }) => kv?.key.equals(own));
    if (moved.length > 0 && !isOurs) {
      const isDeletion = events.every(({ type }) => type === Event_EventType.DELETE);
      const lease = isDeletion ? (events[0]?.prevKv?.lease ?? 0n) : 0n;
      if (lease === 0n || (await source.leases([lease])).length > 0) {
        const isFirst = this.found.count === 0;
        for (const key of moved) this.found.add(keyText(key));
        if (isFirst) logger.error(this.text, { 'source-revision': revision });
      }
    }
    this.#checked = revision;
  }

  /** Without the history, only keys that still exist show a write. */
  async #examineKeys(after: number, signal: AbortSignal): Promise<void> {
    const { source, keys, logger } = this.#parts;
    const { revision } = await source.position();
    const minModRevision = (this.#checked ?? after) + 1;
    const request = { revision, minModRevision, keysOnly: true, limit: NAMED_KEYS + 1 };
    for (const range of keys.moved) {
      const { kvs } = await source.range({ ...rangeFields(range), ...request }, signal);
      for (const { key } of kvs) this.found.add(keyText(key));
    }
    if (this.found.count > 0) logger.error(this.text);
    this.#checked = revision;
  }

  get text(): string {
    return `the source has accepted writes that this cluster does not have: ${this.found.text}`;
  }
}
