import { counted } from '../../base/counted.js';
import { ToolError } from '../../base/tool-error.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type NarrowPage, narrowPages } from './narrow-pages.js';
import type { KeySource, PageRequest } from './source.js';

/*
 * Reads a range at one revision, even if the cluster compacts that revision between two pages, as
 * Kubernetes makes it do every five minutes.
 *
 * The remaining pages are then read at the newest revision. A key that was last written at or before
 * the wanted revision is still as it was, and the first page has told how many keys there were. If that
 * many are found, the state is exact. This needs no watch, no snapshot and no further permission.
 */

export interface StateRequest extends Pick<PageRequest, 'range' | 'keysOnly' | 'filter'> {
  /** Default: the revision of the first page. */
  readonly revision?: number | undefined;
  /**
   * Whether the user has asked for the present keys, so that a newer version of a key is better than
   * none. Default: false.
   */
  readonly acceptsNewer?: boolean | undefined;
}

/** The keys of a range at one revision. They can be read several times, but not at the same time. */
export class LastingState {
  readonly #source: Pick<KeySource, 'page'>;
  readonly #request: StateRequest;
  #revision: number | undefined;
  /** The number of keys, if a page was read before the compaction. */
  #total: number | undefined;
  #loss: string | undefined;

  constructor(source: Pick<KeySource, 'page'>, request: StateRequest) {
    this.#source = source;
    this.#request = request;
    this.#revision = request.revision;
  }

  /** @throws Error if none was asked for, and no page has been read */
  get revision(): number {
    if (this.#revision === undefined) throw new Error('no page has been read');
    return this.#revision;
  }

  /** After the last page: says what was not read as it was; undefined if the state was exact. */
  get loss(): string | undefined {
    return this.#loss;
  }

  /**
   * Yields the keys in order, without those that were created later. Ask for the {@link loss}
   * afterwards.
   * @throws EtcdError Compacted if the revision is gone before the first page, unless newer versions
   *   are accepted; FutureRev if the cluster has gone back to an earlier revision
   */
  async *pages(): AsyncGenerator<NarrowPage> {
    const { acceptsNewer = false, ...request } = this.#request;
    const outlastsCompaction = (): boolean => acceptsNewer || this.#total !== undefined;
    const asked = { ...request, revision: this.#revision, outlastsCompaction };
    let [unchanged, isCompacted] = [0, false];
    for await (const page of narrowPages(this.#source, asked)) {
      this.#revision ??= page.revision;
      const revision = this.#revision;
      if (!page.isLater) {
        this.#total = page.total;
        unchanged += page.keyValues.length;
        yield page;
        continue;
      }
      if (page.revision <= revision) throw etcdError('FutureRev');
      isCompacted = true;
      const older = page.keyValues.filter(({ createRevision }) => createRevision <= revision);
      const same = older.filter(({ modRevision }) => modRevision <= revision);
      unchanged += same.length;
      yield { ...page, revision, keyValues: acceptsNewer ? older : same };
    }
    this.#loss = isCompacted ? this.#lossOf(unchanged) : undefined;
  }

  /**
   * Yields the keys one by one.
   * @throws ToolError after the last key, if some are missing; the errors of {@link pages}
   */
  async *exactKeys(): AsyncGenerator<KeyValue> {
    for await (const { keyValues } of this.pages()) yield* keyValues;
    if (this.#loss !== undefined) throw new ToolError('failed', this.#loss, { hint: 'try again' });
  }

  #lossOf(unchanged: number): string | undefined {
    if (unchanged === this.#total) return undefined;
    const keys =
      this.#total === undefined
        ? 'some keys may have'
        : counted(this.#total - unchanged, 'key has', 'keys have');
    return `revision ${this.#revision} was compacted while it was read, and ${keys} been changed or deleted since`;
  }
}
