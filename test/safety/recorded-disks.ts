import { setImmediate as nextTurn } from 'node:timers/promises';
import { MemoryBackend, MemoryDisk } from '../../src/storage/backend/memory.js';
import type { MemberDisks } from '../support/in-memory-member.js';
import { seededRandom } from '../support/seeded-random.js';
import { SimulatedFs } from '../support/simulated-fs.js';

/** The slow part takes this many turns of the event loop, so a step that does not wait overtakes it. */
const SLOW_TURNS = 40;

export type SlowPart = 'database' | 'WAL' | 'snapshot files';

/** A member's disks, which call `onStep` before each write and sync, and around each commit. */
export class RecordedDisks implements MemberDisks {
  readonly fs = new SimulatedFs({
    pace: async (operation, path) => {
      if (!/write|sync/i.test(operation)) return;
      await this.#step(path.includes('/wal') ? 'WAL' : 'snapshot files', `${operation} ${path}`);
    },
  });
  readonly backend = new MemoryDisk();
  onStep: ((step: string) => Promise<void>) | undefined;
  readonly #slow: SlowPart;
  #steps = 0;

  constructor(slow: SlowPart) {
    this.#slow = slow;
  }

  /** The backend has no timer, so only the commits that the member asks for make anything durable. */
  readonly openBackend = async (): Promise<MemoryBackend> => {
    const backend = new MemoryBackend({ disk: this.backend });
    const [commit, replaceWith] = [backend.commit.bind(backend), backend.replaceWith.bind(backend)];
    backend.commit = async () => {
      await this.#step('database', 'a commit');
      await commit();
      await this.onStep?.('the step after a commit');
    };
    backend.replaceWith = async (...parts) => {
      await this.#step('database', 'the replacement of the database');
      await replaceWith(...parts);
    };
    return backend;
  };

  /** Returns what a power failure would leave now. These disks go on working. */
  afterPowerFailure(): MemberDisks {
    const backend = new MemoryDisk();
    const { tables, liveBytes, allocatedBytes } = this.backend.load();
    backend.store(tables, liveBytes, allocatedBytes);
    return { fs: this.fs.survivor(seededRandom(1), 'lose'), backend };
  }

  async untilIdle(): Promise<void> {
    for (let seen = -1; seen !== this.#steps;) {
      seen = this.#steps;
      for (let turns = 2 * SLOW_TURNS; turns > 0; turns--) await nextTurn();
    }
  }

  async #step(part: SlowPart, step: string): Promise<void> {
    if (this.onStep === undefined) return;
    this.#steps++;
    for (let turns = part === this.#slow ? SLOW_TURNS : 1; turns > 0; turns--) await nextTurn();
    await this.onStep?.(step);
  }
}
