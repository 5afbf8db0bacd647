import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import type { Random } from '../../src/base/platform/random/random.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import type { OpenedMember } from '../../src/member/bootstrap/open-member.js';
import { publish } from '../../src/member/publish.js';
import { MemoryBackend, MemoryDisk } from '../../src/storage/backend/memory.js';
import { isWalFault } from '../../src/storage/wal/wal-error.js';
import { CrashHistory } from '../support/crash-history.js';
import { openInMemory } from '../support/in-memory-member.js';
import { memberDestination, memberInspection } from '../support/member-inspection.js';
import { scaled } from '../support/scale.js';
import { seededRandom } from '../support/seeded-random.js';
import type { CrashMode } from '../support/simulated-file.js';
import { SimulatedFs } from '../support/simulated-fs.js';

const SEEDS = [1, 2];
const LOSSES = scaled(50);
const CLIENTS = 8;
/** Maximum number of file system operations between the start of the writes and a power loss. */
const MAX_OPERATIONS = 160;
/** Approximate number of file system operations during startup. */
const START_OPERATIONS = 60;
/** One in this many starts is interrupted by a power loss. */
const LOST_START_EVERY = 5;

/**
 * These limits are low, so that a power loss often interrupts a segment rotation, a snapshot or a
 * compaction.
 */
const SETTINGS = {
  snapshotCount: 50,
  snapshotCatchUpEntries: 20,
  walSegmentBytes: 16 * 1024,
  compactionBatchLimit: 10,
};

class PowerLost extends Error {}

/** A member on a machine that can lose power at any file system operation. */
class Machine {
  readonly #random: Random;
  readonly #mode: CrashMode;
  readonly #disk = new MemoryDisk();
  #fs: SimulatedFs;
  #survivor: SimulatedFs | undefined;
  #backend: MemoryBackend | undefined;
  #operationsLeft = Number.POSITIVE_INFINITY;
  #onFailure: (error: unknown) => void = () => {};
  #opened: OpenedMember | undefined;

  constructor(random: Random, mode: CrashMode) {
    this.#random = random;
    this.#mode = mode;
    this.#fs = new SimulatedFs({ pace: () => this.#pace() });
  }

  get member() {
    if (this.#opened === undefined) throw new Error('the member is not started');
    return this.#opened.member;
  }

  losePowerAfter(operations: number): void {
    this.#operationsLeft = operations;
  }

  /** @throws PowerLost if the power is lost before the member is ready */
  async start(): Promise<void> {
    const failed = new Promise<never>((_, reject) => {
      this.#onFailure = reject;
    });
    // This promise is awaited only during the start. A later error reaches the clients instead, so
    // don't report it as an unhandled rejection.
    failed.catch(() => {});
    try {
      this.#opened = await this.#open();
      this.member.start();
      const ready = publish(this.member, { name: 'default', clientUrls: [] }, silentLogger);
      await Promise.race([ready, failed]);
    } catch (error) {
      if (this.#survivor !== undefined) throw new PowerLost('at the start', { cause: error });
      throw error;
    }
  }

  /** Stops the member after a power loss, and keeps its disks for the next start. */
  async restart(): Promise<void> {
    const { backend, fs } = { backend: this.#backend, fs: this.#survivor };
    if (fs === undefined) throw new Error('there was no power loss');
    // Stopping fails, because the member can't write any more.
    await this.#opened?.member.stop().catch(() => {});
    backend?.crash();
    this.#fs = fs;
    this.#survivor = undefined;
    this.#backend = undefined;
    this.#opened = undefined;
    this.#operationsLeft = Number.POSITIVE_INFINITY;
  }

  #open(): Promise<OpenedMember> {
    const options = { disk: this.#disk, clock: nodeClock };
    const batchIntervalMillis = 1 + this.#random.integer(20);
    return openInMemory({ fs: this.#fs, backend: this.#disk }, SETTINGS, {
      openBackend: async () => {
        this.#backend = new MemoryBackend({ ...options, batchIntervalMillis });
        return this.#backend;
      },
      onFatal: (error) => {
        this.#onFailure(error);
        // Stop the member so that waiting calls end. If there was no power loss, the error is
        // unexpected and is rethrown.
        if (this.#survivor === undefined) throw error;
        this.#opened?.member.stop().catch(() => {});
      },
    });
  }

  async #pace(): Promise<void> {
    for (let turns = this.#random.integer(3); turns > 0; turns--) await nextTurn();
    if (--this.#operationsLeft !== 0) return;
    this.#survivor = this.#fs.crash(this.#random, this.#mode);
    this.#backend?.crash();
  }
}

async function startAgain(machine: Machine, random: Random): Promise<void> {
  for (;;) {
    const isLost = random.integer(LOST_START_EVERY) === 0;
    if (isLost) machine.losePowerAfter(1 + random.integer(START_OPERATIONS));
    try {
      await machine.start();
      machine.losePowerAfter(Number.POSITIVE_INFINITY);
      return;
    } catch (error) {
      if (!(error instanceof PowerLost)) throw error;
      await machine.restart();
    }
  }
}

/** Whether an error, or one of its causes, reports bytes of the log that make no sense. */
function isNoise(error: unknown): boolean {
  const faults = ['crc-mismatch', 'undecodable', 'unexpected-eof'] as const;
  if (faults.some((fault) => isWalFault(error, fault))) return true;
  return error instanceof Error && isNoise(error.cause);
}

/**
 * Runs a member through a series of power losses. Returns the number of losses, and whether the
 * member refused its log after the last loss.
 */
async function live(seed: number, mode: CrashMode): Promise<{ losses: number; refused: boolean }> {
  const random = seededRandom(seed);
  const machine = new Machine(random, mode);
  const history = new CrashHistory(CLIENTS);
  await machine.start();
  await history.begin(memberDestination(machine.member));
  await history.verify(memberInspection(machine.member));
  for (let losses = 1; losses <= LOSSES; losses++) {
    machine.losePowerAfter(1 + random.integer(MAX_OPERATIONS));
    await history.write(memberDestination(machine.member), random, () => {});
    await machine.restart();
    try {
      await startAgain(machine, random);
    } catch (error) {
      if (mode === 'garble' && isNoise(error)) return { losses, refused: true };
      throw new Error(`start after loss ${losses} of seed ${seed}`, { cause: error });
    }
    await history.verify(memberInspection(machine.member)).catch((error: unknown) => {
      throw new Error(`after loss ${losses} of seed ${seed}`, { cause: error });
    });
  }
  await machine.member.stop();
  expect(history.acknowledgedCount).toBeGreaterThan(LOSSES * 20);
  return { losses: LOSSES, refused: false };
}

it.each(['keep', 'lose', 'tear'] as const)(
  'a member keeps all acknowledged writes after a power loss (unsynced data: %s)',
  async (mode) => {
    for (const seed of SEEDS) {
      expect(await live(seed, mode)).toEqual({ losses: LOSSES, refused: false });
    }
  },
);

it('a member whose last disk blocks are corrupted keeps all acknowledged writes or refuses its log', async () => {
  let losses = 0;
  for (let seed = 1; losses < 2 * LOSSES; seed++) losses += (await live(seed, 'garble')).losses;
});
