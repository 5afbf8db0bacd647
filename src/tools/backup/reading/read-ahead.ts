import { type BackupStore, readStored } from '../../stores/store.js';
import type { Chain } from '../segments/chain.js';
import { isEmptySegment } from '../segments/segment.js';
import { indexFile } from '../segments/segment-index.js';

/** The files of this many backups are fetched before their turn. */
const AHEAD_CHAINS = 2;
/** Maximum number of files that are fetched or wait in memory. */
const MAX_FILES = 192;
/** Maximum number of requests that run at the same time. */
const PARALLEL_FILES = 32;
/** A larger file of changes is not fetched before it is needed. */
const MAX_SEGMENT_BYTES = 64 * 1024;

/** A file that is fetched early. The content is undefined if that has failed or was given up. */
type EarlyFile = Promise<Buffer | undefined>;

/**
 * Fetches the small files of the next backups while one backup is being read.
 *
 * With daily backups, a question about two weeks reads the indexes of 14 backups, one backup after
 * the other, and would wait for the bucket each time. So this class guesses, like an operating
 * system that sees a file being read in sequence. When three neighbouring backups have been read in
 * a row, it fetches files of the next ones in the same direction: their indexes, and their small
 * segments that have no index. The files stay compressed and encrypted, and a failure is ignored,
 * so a wrong guess costs only some requests.
 */
export class ReadAhead {
  readonly #store: BackupStore;
  readonly #chains: readonly Chain[];
  readonly #indexFiles: ReadonlySet<string>;
  /** By name. A file is removed when it is read. */
  readonly #files = new Map<string, EarlyFile>();
  /** The positions of the backups whose files have been asked for. */
  readonly #visited = new Set<number>();
  /**
   * The queues of requests, each given by its last file. A queue fetches one file at a time, so at
   * most {@link PARALLEL_FILES} requests run at once.
   */
  readonly #lanes: EarlyFile[] = [];
  #nextLane = 0;
  #lastPosition: number | undefined;
  #direction = 0;
  #isClosed = false;

  /** @param chains oldest first */
  constructor(store: BackupStore, chains: readonly Chain[], indexFiles: ReadonlySet<string>) {
    this.#store = store;
    this.#chains = chains;
    this.#indexFiles = indexFiles;
  }

  /** Returns the content of a file of the store. */
  readonly fetch = async (name: string): Promise<Buffer> => {
    const early = this.#files.get(name);
    this.#files.delete(name);
    return (await early) ?? readStored(this.#store, name);
  };

  /** Call it when a read begins that needs the indexes of a backup. */
  noteRead({ manifest }: Chain): void {
    const position = this.#chains.findIndex((chain) => chain.manifest === manifest);
    const step = position - (this.#lastPosition ?? position);
    this.#lastPosition = position;
    if (step === 0 || this.#store.isRemote !== true) return;
    const goesOn = step === this.#direction && Math.abs(step) === 1;
    this.#direction = step;
    if (!goesOn) {
      // The reads no longer go in one direction. The files that were fetched ahead will probably
      // not be needed, and would count against `MAX_FILES`.
      this.#files.clear();
      this.#visited.clear();
      return;
    }
    for (let distance = 1; distance <= AHEAD_CHAINS; distance++)
      this.#fetchSmallFiles(position + step * distance);
  }

  /** Waits for the running requests, and starts no further ones. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#lanes);
  }

  #fetchSmallFiles(position: number): void {
    if (this.#visited.has(position)) return;
    this.#visited.add(position);
    for (const segment of this.#chains[position]?.segments ?? []) {
      if (this.#files.size >= MAX_FILES) return;
      const index = indexFile(segment);
      if (this.#indexFiles.has(index)) this.#start(index);
      else if (segment.bytes <= MAX_SEGMENT_BYTES && !isEmptySegment(segment))
        this.#start(segment.file);
    }
  }

  #start(name: string): void {
    const lane = this.#nextLane++ % PARALLEL_FILES;
    const before = this.#lanes[lane];
    const fetchInTurn = async (): EarlyFile => {
      await before;
      if (this.#isClosed) return undefined;
      // If the file is needed, `fetch` asks for it again, and its caller gets the error.
      return readStored(this.#store, name).catch(() => undefined);
    };
    this.#lanes[lane] = fetchInTurn();
    this.#files.set(name, this.#lanes[lane]);
  }
}
