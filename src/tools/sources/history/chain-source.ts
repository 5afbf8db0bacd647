import { boundsOf } from '../../../base/range-bounds.js';
import type { Shortfall } from '../../../base/shortfall.js';
import type { TimeEvidence } from '../../../base/time-span.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { ChainReader } from '../../backup/reading/chain-reader.js';
import {
  type ChangesRequest,
  type KeyLookup,
  type KeyPage,
  type KeySource,
  PAGE_BYTES,
  type PageRequest,
  type SourceBackup,
  type SourceChange,
  type SourceIdentity,
  type SourceRange,
  type SourceRevisions,
} from '../source.js';
import { Chronology } from '../time/chronology.js';

/** A full backup with its stored changes. The caller asks only for revisions that it has. */
export class ChainSource implements KeySource {
  readonly kind = 'database';
  readonly name: string;
  readonly #reader: ChainReader;

  constructor(reader: ChainReader) {
    this.name = reader.location;
    this.#reader = reader;
  }

  get backup(): SourceBackup {
    const { backup, untilMillis } = this.#reader;
    return { ...backup, untilMillis };
  }

  async revisions(): Promise<SourceRevisions> {
    return { current: this.#reader.lastRevision, compacted: this.#reader.backup.compacted };
  }

  async identity(): Promise<SourceIdentity> {
    const { clusterId, memberId, position } = this.#reader.backup;
    return { clusterId: BigInt(`0x${clusterId}`), members: [BigInt(`0x${memberId}`)], position };
  }

  async page({ range, sizesOnly, ...request }: PageRequest): Promise<KeyPage> {
    const { revision = this.#reader.lastRevision } = request;
    const keysOnly = request.keysOnly || sizesOnly;
    const wanted = { ...request, bounds: boundsOf(range), revision, keysOnly };
    const { next, ...page } = await this.#reader.page(wanted);
    return { ...page, revision, rest: next && { ...range, key: next } };
  }

  count(range: SourceRange, revision: number = this.#reader.lastRevision): Promise<number> {
    return this.#reader.count({ bounds: boundsOf(range), revision });
  }

  lookUp(lookups: readonly KeyLookup[]): Promise<(KeyValue | undefined)[]> {
    return this.#reader.lookUp(lookups, PAGE_BYTES);
  }

  async *changes(request: ChangesRequest): AsyncGenerator<SourceChange[]> {
    const { current, compacted } = await this.revisions();
    const span = { from: Math.max(request.from ?? 0, compacted + 1), to: request.to ?? current };
    const { range, keyFilter, filter, onStoredBytes } = request;
    yield* this.#reader.changes({ ...boundsOf(range), keyFilter }, span, {
      filter,
      onStoredBytes,
      estimateTimes: (leaseTimes) => {
        const chronology = new Chronology([leaseTimes], this.#reader.backup.revision);
        return (revision) => chronology.boundsOf(revision);
      },
    });
  }

  leaseSeconds(id: bigint): Promise<number | undefined> {
    return this.#reader.leaseSeconds(id);
  }

  liftScope(): void {
    this.#reader.liftScope();
  }

  /** Yields nothing: the backups of a store are dated together, in `stored-extents.ts`. */
  async *times(): AsyncGenerator<TimeEvidence> {}

  /** Returns none. A damaged backup is not read in part: it fails its hash, and the read throws. */
  shortfalls(): Shortfall[] {
    return [];
  }

  async checked(): Promise<void> {}

  /** Does nothing: the chains of a store are closed together. */
  async close(): Promise<void> {}
}
