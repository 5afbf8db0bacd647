import type { Random } from '../../src/base/platform/random/random.js';
import type { CrashMode } from '../support/simulated-file.js';

const FAULTS = [
  'crash',
  'crash-at-message',
  'blackout',
  'isolate',
  'one-way',
  'split',
  'pause',
  'slow-disk',
  'broken-disk',
  'full-disk',
  'bad-network',
  'stop',
  'wall-clock',
  'transfer',
  'member-change',
] as const;
export type Fault =
  (typeof FAULTS)[number] | 'damage' | 'hung-disk' | 'log-damage' | 'rollback' | 'shared-pause';

/** Each of the rare faults occurs in one of this many runs. */
const DAMAGE_SEEDS = 6;
/** The rare faults, by the remainder of the seed. */
const RARE_FAULTS: Readonly<Record<number, readonly Fault[]>> = {
  0: ['hung-disk', 'hung-disk'],
  1: ['log-damage', 'log-damage', 'rollback'],
  4: ['damage', 'damage'],
};

/**
 * The settings of one simulation: the cluster, its clients and the faults. All are drawn at random
 * from the seed.
 */
export interface Profile {
  readonly seed: number;
  readonly members: number;
  readonly clients: number;
  readonly watchers: number;
  /** How long the load and the faults last, in virtual ms. */
  readonly durationMillis: number;
  /** Maximum pause between two operations of a client, in ms. */
  readonly thinkMillis: number;
  readonly keys: number;
  /** Minimum length of a value. Only a write of several sectors can be torn. */
  readonly valueBytes: number;
  /**
   * Number of keys that a large operation writes or deletes, or 0 if there are no large operations.
   */
  readonly keysAtOnce: number;
  /** Duration of a Raft tick, in ms. */
  readonly heartbeatMillis: number;
  readonly electionTicks: number;
  readonly preVote: boolean;
  readonly snapshotCount: number;
  readonly snapshotCatchUpEntries: number;
  readonly walSegmentBytes: number;
  /**
   * The kinds of faults that occur; may be empty. A kind that is listed several times occurs more
   * often.
   */
  readonly faults: readonly Fault[];
  /** Whether members ignore a damaged member's requests for the state, as etcd does. */
  readonly ignoresStateRequests: boolean;
  /** Maximum time between two faults, in ms. */
  readonly faultMillis: number;
  readonly crashModes: readonly CrashMode[];
  readonly clockDrift: number;
  readonly usesLeases: boolean;
  /** Whether a client keeps one lease alive all the time. */
  readonly holdsLease: boolean;
  readonly usesCompaction: boolean;
  /**
   * Interval at which the leader writes the remaining TTL of leases to the Raft log, in ms. If
   * undefined, the leader never writes it.
   */
  readonly leaseCheckpointMillis: number | undefined;
  readonly persistsLeaseCheckpoints: boolean;
  /** Percentage of operations that read. */
  readonly readShare: number;
}

export function pick<Item>(random: Random, items: readonly Item[]): Item {
  return items[random.integer(items.length)] as Item;
}

function chance(random: Random, percent: number): boolean {
  return random.integer(100) < percent;
}

/** Returns a random, non-empty subset of the items, in their order. */
export function some<Item>(random: Random, items: readonly Item[]): Item[] {
  const share = 1 + random.integer(items.length);
  const chosen = items.filter(() => random.integer(items.length) < share);
  return chosen.length > 0 ? chosen : [pick(random, items)];
}

export function profileOf(seed: number, random: Random): Profile {
  const members = pick(random, [1, 3, 3, 3, 3, 3, 5]);
  // In a busy simulation, a member is more likely to receive a snapshot while it is saving its own.
  // Only a few simulations are made busy, because each takes as long as ten ordinary simulations.
  const isBusy = chance(random, 6);
  const isSmall = isBusy || chance(random, 50);
  return {
    seed,
    members,
    clients: isBusy ? 6 : 1 + random.integer(5),
    watchers: random.integer(3),
    durationMillis: (isBusy ? 2 : 1) * (4000 + random.integer(8000)),
    thinkMillis: isBusy ? 10 : pick(random, [20, 60, 150]),
    keys: 1 + random.integer(6),
    valueBytes: 0,
    heartbeatMillis: pick(random, [50, 100]),
    electionTicks: pick(random, [2, 3, 5, 10]),
    preVote: chance(random, 75),
    snapshotCount: isSmall ? 5 + random.integer(isBusy ? 15 : 50) : 10_000,
    snapshotCatchUpEntries: isSmall ? random.integer(20) : 5000,
    walSegmentBytes: pick(random, [4096, 16_384, 262_144]),
    faults: [
      ...(chance(random, 5) ? [] : faultsOf(random, members, isBusy)),
      ...(members > 1 ? (RARE_FAULTS[seed % DAMAGE_SEEDS] ?? []) : []),
    ],
    ignoresStateRequests: seed % (2 * DAMAGE_SEEDS) === 4,
    faultMillis: pick(random, [300, 1000, 2500]),
    crashModes: some(random, ['keep', 'lose', 'tear', 'garble'] as const),
    clockDrift: chance(random, 30) ? 0.05 : 0,
    usesLeases: chance(random, 60),
    holdsLease: seed % DAMAGE_SEEDS === 0,
    usesCompaction: chance(random, 40),
    leaseCheckpointMillis: pick(random, [undefined, undefined, 700]),
    persistsLeaseCheckpoints: chance(random, 50),
    readShare: isBusy ? 10 : pick(random, [10, 30, 60]),
    keysAtOnce: !isBusy && chance(random, 15) ? 100 + random.integer(300) : 0,
  };
}

/**
 * Returns the faults for a cluster of this size. A single member has only faults of its process,
 * disk and clock.
 */
function faultsFor(members: number): readonly Fault[] {
  if (members > 1) return FAULTS;
  return ['crash', 'pause', 'slow-disk', 'broken-disk', 'full-disk', 'stop', 'wall-clock'];
}

function faultsOf(random: Random, members: number, isBusy: boolean): readonly Fault[] {
  const faults = some(random, faultsFor(members)).flatMap(weighted);
  return isBusy ? [...faults, 'slow-disk', 'crash', 'crash-at-message'] : faults;
}

/**
 * Lists `member-change` several times so that it is drawn more often, because adding or replacing a
 * member takes several membership changes.
 */
function weighted(fault: Fault): readonly Fault[] {
  return fault === 'member-change' ? [fault, fault, fault, fault] : [fault];
}

export function showProfile(profile: Profile): string {
  return JSON.stringify(profile);
}
