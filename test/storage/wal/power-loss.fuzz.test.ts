import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import type { HardState } from '../../../src/storage/wal/record-types.js';
import { isWalFault } from '../../../src/storage/wal/wal-error.js';
import { seededRandom } from '../../support/seeded-random.js';
import type { CrashMode } from '../../support/simulated-file.js';
import { SimulatedFs } from '../../support/simulated-fs.js';
import { createWriter, entry, reopen, state, texts } from './support.js';

interface Member {
  fs: SimulatedFs;
  /** Entries whose save has resolved, as text. */
  safe: string[];
  /** Entries that were saved or being saved when the power failed. */
  attempted: string[];
  hardState: HardState | undefined;
}

/** Saves random entries until the power fails during a save. */
async function liveUntilPowerLoss(member: Member, seed: number, mode: CrashMode): Promise<void> {
  const random = seededRandom(seed);
  const { contents, writer } = await reopen(member.fs, { segmentBytes: 8192 });
  member.safe = texts(contents.entries);
  member.hardState = contents.hardState;
  const saves = 1 + random.integer(12);
  const term = (contents.hardState?.term ?? 0) + 1;
  for (let at = 0; ; at++) {
    const next = member.safe.length + 1;
    const batch = Array.from({ length: 1 + random.integer(4) }, (_, offset) =>
      entry(next + offset, randomText(random), term),
    );
    const commitOnly = state(term, member.safe.length);
    if (member.safe.length > 0 && random.integer(3) === 0) await writer.save(commitOnly, []);
    const after = state(term, member.safe.length);
    member.attempted = [...member.safe, ...texts(batch)];
    const saving = writer.save(after, batch);
    if (at === saves) {
      saving.catch(() => {});
      await waitTurns(random.integer(60));
      member.fs = member.fs.crash(random, mode);
      await saving.then(
        () => {
          member.safe = member.attempted;
          member.hardState = after;
        },
        () => {},
      );
      return;
    }
    await saving;
    member.safe = member.attempted;
    member.hardState = after;
  }
}

/** Returns a string of random length with a unique prefix. */
function randomText(random: Random): string {
  const start = random.bytes(4).toString('hex');
  return start.padEnd(random.integer(1500), 'x');
}

/** Lets a save continue for some steps, so that the power failure can happen at any point. */
async function waitTurns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await Promise.resolve();
}

async function newMember(): Promise<Member> {
  const fs = new SimulatedFs();
  await (await createWriter(fs, { segmentBytes: 8192 })).close();
  return { fs, safe: [], attempted: [], hardState: undefined };
}

describe('a log after power failures', () => {
  it.each(['keep', 'lose', 'tear'] as const)(
    'contains every entry whose save has resolved, and none that was never saved (unsynced data: %s)',
    async (mode) => {
      await fc.assert(
        fc.property(fc.array(fc.integer(), { minLength: 1, maxLength: 4 }), async (seeds) => {
          const member = await newMember();
          for (const seed of seeds) {
            await liveUntilPowerLoss(member, seed, mode);
            const { contents, writer } = await reopen(member.fs, { segmentBytes: 8192 });
            const found = texts(contents.entries);
            expect(found.slice(0, member.safe.length)).toEqual(member.safe);
            expect(found).toEqual(member.attempted.slice(0, found.length));
            if (member.hardState !== undefined) {
              expect(contents.hardState?.term).toBeGreaterThanOrEqual(member.hardState.term);
            }
            await writer.close();
          }
        }),
        { numRuns: 150 },
      );
    },
  );

  it('reports an error or contains only saved entries if the disk is garbled', async () => {
    let faults = 0;
    for (let seed = 0; seed < 300; seed++) {
      const member = await newMember();
      await liveUntilPowerLoss(member, seed, 'garble');
      try {
        const { contents, writer } = await reopen(member.fs, { segmentBytes: 8192 });
        const found = texts(contents.entries);
        expect(found.slice(0, member.safe.length)).toEqual(member.safe);
        expect(found).toEqual(member.attempted.slice(0, found.length));
        await writer.close();
      } catch (error) {
        const isFault = (['crc-mismatch', 'undecodable', 'unexpected-eof'] as const).some((fault) =>
          isWalFault(error, fault),
        );
        if (!isFault) throw error;
        faults++;
      }
    }
    expect(faults).toBeLessThan(150);
  });

  it('is complete or missing if the power fails while it is created', async () => {
    for (let seed = 0; seed < 100; seed++) {
      const random = seededRandom(seed);
      const fs = new SimulatedFs();
      const making = createWriter(fs);
      making.catch(() => {});
      await waitTurns(random.integer(60));
      const after = fs.crash(random, 'tear');
      const exists = await making.then(
        () => true,
        () => false,
      );
      if (exists) {
        const { contents } = await reopen(after);
        expect(contents).toMatchObject({ entries: [], snapshotFound: true });
      } else {
        const again = await createWriter(after).catch((error: unknown) => error);
        if (isWalFault(again, 'file-exists')) await reopen(after);
        else expect(again).not.toBeInstanceOf(Error);
      }
    }
  });
});
