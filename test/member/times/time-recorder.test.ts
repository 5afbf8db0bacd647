import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { readWhole } from '../../../src/base/platform/files/whole-file.js';
import { isVague } from '../../../src/base/time-span.js';
import { RequestIdGenerator } from '../../../src/member/proposals/pending-requests.js';
import { TimeRecorder } from '../../../src/member/times/time-recorder.js';
import { TimesFile } from '../../../src/member/times/times-file.js';
import { encodeInternalRequest } from '../../../src/protocol/proto/hot/internal-request.js';
import { EntryType } from '../../../src/raft/types.js';
import { RevisionTimes, SPAN_BYTES } from '../../../src/storage/revision-times.js';
import { ManualClock } from '../../support/manual-clock.js';
import { seededRandom } from '../../support/seeded-random.js';

const START = Date.parse('2026-01-31T12:00:00Z');
const PATH = '/times';

/** A member whose times are counted from {@link START}. */
async function member({ fs = new MemoryFs(), at = 0, revision = 1, isAlone = false } = {}) {
  const clock = new ManualClock();
  clock.skewWall(START + at - clock.wallMillis());
  const file = await TimesFile.open({ fs, logger: silentLogger, path: PATH }, false);
  const store = { currentRevision: revision, compactRevision: 0 };
  const following = { isActive: false };
  const listeners = { onVague() {}, onMembershipChange() {} };
  const soleTerm = isAlone ? 1 : undefined;
  const recorder = new TimeRecorder({ file, clock, store, following, soleTerm, ...listeners });
  recorder.start();
  /** Applies a request that was sent at some time, by default now. */
  const apply = (sent = clock.wallMillis() - START, term = 1, revisions = 1): void => {
    const id = new RequestIdGenerator(1n, () => START + sent).next();
    const data = encodeInternalRequest({ id, username: '', authRevision: 0 }, 'put', Buffer.of());
    recorder.beforeEntry({ type: EntryType.Normal, index: 0, term, data });
    store.currentRevision += revisions;
    recorder.afterBatch();
  };
  const spans = () =>
    recorder
      .page(0)
      .map((s) => [s.first, s.last, Math.max(-1, s.notBefore - START), s.notAfter - START]);
  return { fs, clock, file, store, following, recorder, apply, spans };
}

describe('a member', () => {
  it('knows what it applies at once, and not what arrives late or in a snapshot', async () => {
    const { clock, store, recorder, apply, spans } = await member();
    apply();
    clock.advance(50);
    apply();
    clock.advance(60_000);
    apply(10_000);
    clock.advance(1000);
    store.currentRevision = 50;
    recorder.afterBatch();
    expect(spans()).toEqual([
      [2, 3, 0, 50],
      [4, 4, 10_000, 60_050],
      [5, 50, 10_000, 61_050],
    ]);
  });

  it('knows when a large entry was sent, which takes several batches', async () => {
    const { clock, store, recorder, apply, spans } = await member();
    apply(0, 1, 0);
    clock.advance(20);
    store.currentRevision++;
    recorder.afterBatch();
    expect(spans()).toEqual([[2, 2, 0, 20]]);
  });

  it('takes from a peer what that knows better, unless its clock is wrong', async () => {
    const { clock, recorder, apply, spans } = await member();
    clock.advance(60_000);
    apply(0, 1, 9);
    const at = (first: number, last: number, millis: number) => ({
      first,
      last,
      notBefore: START + millis,
      notAfter: START + millis,
    });
    recorder.refine([at(3, 4, 5000), at(5, 5, 99_000), at(8, 20, 7000)]);
    expect(spans()).toEqual([
      [2, 2, 0, 60_000],
      [3, 4, 5000, 5000],
      [5, 7, 0, 60_000],
      [8, 10, 7000, 7000],
    ]);
  });

  it('does not believe a sender whose clock is ahead, and dates no copied revisions', async () => {
    const { clock, following, recorder, apply, spans } = await member();
    recorder.wasUpToDate(START);
    clock.advance(400);
    apply(3_600_000);
    following.isActive = true;
    apply();
    expect(spans()).toEqual([[2, 2, 0, 400]]);
  });

  it('keeps its times when it applies its log again, but not for another history', async () => {
    const first = await member();
    first.apply();
    first.clock.advance(5000);
    first.apply();
    await first.recorder.stop();
    const { apply, spans } = await member({ fs: first.fs, at: 60_000 });
    apply(0);
    expect(spans()).toEqual([[2, 2, 0, 0]]);
    apply();
    expect(spans().at(-1)).toEqual([3, 3, 60_000, 60_000]);
  });

  it.each([
    [true, 80, 580],
    [true, 30_000, 60_000],
    [false, 80, 60_000],
  ])(
    'after a crash (alone: %s) dates a request of %i ms before %i ms',
    async (isAlone, sent, end) => {
      const first = await member();
      first.apply();
      await first.recorder.stop();
      const { apply, spans } = await member({ fs: first.fs, at: 60_000, revision: 2, isAlone });
      apply(sent);
      apply(60_000, 2, 0);
      expect(
        spans()
          .at(-1)
          ?.filter((_, index) => index !== 2),
      ).toEqual([3, 3, end]);
    },
  );

  it('loses only the damaged spans of its file, and keeps that short', async () => {
    const { fs, clock, file, recorder, apply } = await member();
    for (let count = 0; count < 3; count++) {
      apply();
      clock.advance(1000);
    }
    for (let count = 0; count < 5000; count++) {
      file.save(4);
      await file.close();
    }
    await recorder.stop();
    const content = await readWhole(fs, PATH);
    expect(content.length).toBeLessThan(1000 * SPAN_BYTES);
    content.fill(0, 0, 10);
    expect(
      RevisionTimes.decode(content.subarray(0, -1))
        .after(0)
        .map(({ first }) => first),
    ).toEqual([3, 4]);
  });
});

it('a full record stays true, and loses precision in its oldest part', () => {
  const [random, times] = [seededRandom(1), new RevisionTimes(64)];
  const truth = [0];
  for (let revision = 1, millis = START; revision <= 2000; revision++) {
    millis += random.integer(3000);
    truth.push(millis);
    times.put({ first: revision, last: revision, notBefore: millis, notAfter: millis });
    expect(times.size).toBeLessThanOrEqual(64);
  }
  for (const [revision, millis] of [...truth.entries()].slice(1)) {
    const [span] = times.after(revision - 1, 1);
    expect(
      span && span.first <= revision && span.notBefore <= millis && millis <= span.notAfter,
    ).toBe(true);
  }
  expect(times.after(1990).some(isVague)).toBe(false);
});
