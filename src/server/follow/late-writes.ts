import { keyBytes, keyText } from '../../base/bytes.js';
import type { HistoryMatch } from '../../base/history-match.js';
import { pause } from '../../base/platform/time/pause.js';
import type { Revision } from '../../client/feed/revision-feed.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { AlarmType } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { Event_EventType } from '../../protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { claimKey } from './claims.js';
import { reasonOf } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { type KeyFilter, movedKeysAtSource, NamedKeys } from './named-keys.js';
import { SourceChanges } from './source-changes.js';
import { checkHistory } from './source-history.js';

const TAKEN_BYTES = 1024 * 1024;
/** Pause between two looks at the keys of a source with another history, in ms. */
const FOREIGN_MILLIS = 3000;

/**
 * Finds the changes of moved keys that the source has accepted since the promotion. The result is
 * not replicated, because a promoted cluster may have members of etcd. A new leader finds it again.
 */
export class LateWrites {
  readonly #found = new NamedKeys();
  /** The keys of a source whose history is not known to be the one that was copied. */
  #foreign = new NamedKeys();
  /** Why a source that runs cannot be watched. */
  #refusal: string | undefined;
  readonly #parts: FollowParts;
  #checked: number | undefined;

  constructor(parts: FollowParts) {
    this.#parts = parts;
  }

  get count(): number {
    return this.#found.count + this.#foreign.count;
  }

  /** What an operator must know. A source that was shut down is no problem. */
  get problems(): string[] {
    const foreign = `the source may have been restored or replaced, and has keys that this cluster may lack: ${this.#foreign.text}`;
    return [
      ...(this.#found.count > 0 ? [this.#text] : []),
      ...(this.#foreign.count > 0 ? [foreign] : []),
      ...(this.#refusal === undefined ? [] : [this.#refusal]),
    ];
  }

  /** Drops what describes the present source, which only the leader keeps up to date. */
  forgetSource(): void {
    this.#foreign = new NamedKeys();
    this.#refusal = undefined;
  }

  /** Asks the source for its revision, and notices if it runs but refuses. */
  async reach(): Promise<void> {
    const { source } = this.#parts;
    let isRunning = false;
    try {
      await source.position().catch(async (error: unknown) => {
        isRunning = (await source.signOfLife()) !== undefined;
        // It may have started in the meantime.
        return isRunning ? source.position() : Promise.reject(error);
      });
      this.#refusal = undefined;
    } catch (error) {
      const text = `the source still runs, but this cluster cannot see its late writes: ${reasonOf(error)}`;
      this.#refusal = isRunning ? text : undefined;
      throw error;
    }
  }

  /** Returns when the changes must be looked for in another way; the caller then calls it again. */
  async watch(signal: AbortSignal, onWatching: () => void): Promise<void> {
    const { member, source, clock } = this.#parts;
    const { state } = member.following;
    const { revision: current } = await source.position();
    const after = Math.max(state.revision, Math.min(this.#checked ?? 0, current));
    const feed = await SourceChanges.open(source, { after, wantsPreviousValues: true, signal });
    try {
      const history = await checkHistory(this.#parts, signal);
      await this.#findForeign(history, signal);
      if (history.kind === 'different' || this.#foreign.count > 0) {
        feed.end();
        return await pause(FOREIGN_MILLIS, { clock, signal });
      }
      // The source may have been restored to a revision between the promotion and the last look.
      if (after > state.revision && this.#found.count === 0) {
        await this.#findKeys({ minModRevision: state.revision + 1, maxModRevision: after }, signal);
      }
      onWatching();
      for (;;) for (const revision of await feed.take(TAKEN_BYTES)) await this.#examine(revision);
    } catch (error) {
      if (!isEtcdError(error, 'Compacted')) throw error;
      const { revision } = await source.position();
      await this.#findKeys({ revision, minModRevision: (this.#checked ?? after) + 1 }, signal);
      this.#checked = revision;
    } finally {
      feed.end();
    }
  }

  async #findForeign({ kind, provenRevision }: HistoryMatch, signal: AbortSignal): Promise<void> {
    const { member, logger } = this.#parts;
    const maxModRevision = member.following.state.revision;
    const filter =
      kind === 'different' ? {} : { minModRevision: provenRevision + 1, maxModRevision };
    const hadNone = this.#foreign.count === 0;
    this.#foreign =
      kind === 'same'
        ? new NamedKeys()
        : (await movedKeysAtSource(this.#parts, filter, signal)).named;
    if (hadNone && this.#foreign.count > 0) logger.error(this.problems.join('; '));
  }

  async #examine(change: Revision): Promise<void> {
    const { keys, logger } = this.#parts;
    const { revision, events } = change;
    const moved = events.flatMap(({ kv }) => (kv && keys.isMoved(keyText(kv.key)) ? [kv.key] : []));
    if (moved.length > 0 && !(await this.#isExpected(change))) {
      const isFirst = this.#found.count === 0;
      for (const key of moved) this.#found.add(keyText(key));
      if (isFirst) logger.error(this.#text, { 'source-revision': revision });
    }
    this.#checked = revision;
  }

  /** Whether a revision is the end of a lease, or the work of `delete-moved`. */
  async #isExpected(change: Revision): Promise<boolean> {
    const { events } = change;
    const own = claimKey(this.#parts);
    if (events.some(({ kv }) => kv?.key.equals(own))) return true;
    if (events.some(({ type }) => type !== Event_EventType.DELETE)) return false;
    const lease = events[0]?.prevKv?.lease ?? 0n;
    if (lease !== 0n && (await this.#parts.source.leases([lease])).length === 0) return true;
    return this.#isSliceAtFullSource(change);
  }

  /**
   * `delete-moved` cannot write the claim at a full source. Its slices are then known by deleting the
   * first keys of a range, while the source is still full or after all keys and the claim have gone.
   */
  async #isSliceAtFullSource({ revision, events }: Revision): Promise<boolean> {
    const { source, keys } = this.#parts;
    const last = keyText(events.at(-1)?.kv?.key ?? Buffer.alloc(0));
    const key = keyBytes(keys.moved.findLast((range) => range.key <= last)?.key ?? last);
    const upToLast = { key, rangeEnd: keyBytes(`${last}\0`), revision, countOnly: true };
    if ((await source.range(upToLast)).count > 0) return false;
    const { alarms } = await source.call(SERVICES.maintenance.alarm, {});
    if (alarms.some(({ alarm }) => alarm === AlarmType.NOSPACE)) return true;
    if ((await source.range({ key: claimKey(this.#parts) })).count > 0) return false;
    // Keys that were written after the slice are reported for their own revisions.
    return (await movedKeysAtSource(this.#parts, { maxModRevision: revision })).named.count === 0;
  }

  /** Without the history, only keys that still exist show a write. */
  async #findKeys(filter: KeyFilter, signal: AbortSignal): Promise<void> {
    const before = this.#found.count;
    await movedKeysAtSource(this.#parts, filter, signal, this.#found);
    if (this.#found.count > before) this.#parts.logger.error(this.#text);
  }

  get #text(): string {
    return `the source has accepted writes that this cluster does not have: ${this.#found.text}`;
  }
}
