import { describe, expect, it, vi } from 'vitest';
import { prefixRange } from '../../../src/index.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import type { KeySource } from '../../../src/tools/sources/source.js';
import { applyPlan, type WritePlan, type Writer } from '../../../src/tools/write/apply-plan.js';
import { revertWrites } from '../../../src/tools/write/apply-revert.js';
import { type CopyOptions, planCopy } from '../../../src/tools/write/copy-keys.js';
import { planImport } from '../../../src/tools/write/import-plan.js';
import { lastChange } from '../../../src/tools/write/recovery/last-change.js';
import { planRevert, type RevertOptions } from '../../../src/tools/write/revert-plan.js';
import { planState, type StateOptions } from '../../../src/tools/write/state-plan.js';
import { FLAG_REMEDIES, type WritePolicy } from '../../../src/tools/write/write-policy.js';
import { WriteReport } from '../../../src/tools/write/write-report.js';
import { startSite } from './site.js';

const range = prefixRange('a/');

/** Two clusters, and the plans that bring the keys below `a/` from the first into the second. */
async function scene() {
  const [one, other] = [await startSite(), await startSite()];
  const source: KeySource = new ClusterSource({ client: one.client, name: 'one' });
  const into = new ClusterSource({ client: other.client, name: 'other' });
  const plans = {
    copy: (options: Partial<CopyOptions> = {}) =>
      planCopy({
        client: other.client,
        cluster: into,
        source,
        from: range.key,
        to: range.key,
        isPrefix: true,
        allowsObjects: false,
        deletesOriginals: false,
        ...options,
      }),
    restore: async (options: Partial<StateOptions> = {}) =>
      planState({ from: { source, revision: await one.revision() }, into, range, ...options }),
    async revert(options: Partial<RevertOptions> = {}) {
      await one.client.kv.deleteRange(range);
      const last = await one.revision();
      const chosen = {
        source,
        range,
        runs: [{ first: last, last }],
        onlyDeletions: true,
        decoding: {},
      };
      return revertWrites(await planRevert({ ...chosen, into, nowMillis: 0, ...options }));
    },
  };
  const fill = (count: number, bytes: number) =>
    Promise.all(
      Array.from({ length: count }, (_, at) => one.client.put(`a/${1000 + at}`, 'v'.repeat(bytes))),
    );
  const apply = async (plan: Promise<WritePlan>, accepted: WritePolicy = {}) =>
    applyPlan(await plan, { client: other.client, cluster: into, ...accepted });
  return { one, other, source, into, plans, fill, apply };
}

async function batchSizes(plan: WritePlan): Promise<number[]> {
  const sizes: number[] = [];
  const writer: Partial<Writer> = {
    report: new WriteReport(true, {}, FLAG_REMEDIES),
    policy: {},
    record: async () => {},
    read: async () => ({ keyValue: undefined, revision: 1 }),
    async keys(batches) {
      for await (const { writes, leftOut = [] } of batches)
        sizes.push(writes.length + leftOut.length);
    },
  };
  await plan.write(writer as Writer);
  return sizes;
}

describe.each(['copy', 'restore', 'revert'] as const)('a plan to %s', (name) => {
  it.each([
    ['stop', []],
    ['skip', []],
    [undefined, ['a/k=1@9']],
    ['drop', ['a/k=1']],
    ['grant', ['a/k=1@9']],
  ] as const)(
    'has the policy %s for a lease that another cluster lacks',
    async (lostLeases, after) => {
      const { one, other, plans, apply } = await scene();
      await one.client.lease.grant({ ID: 9n, TTL: 3600 });
      await one.change('a/k=1@9');
      await apply(plans[name](), { lostLeases });
      expect(await other.contents()).toEqual(after);
    },
  );

  it('writes nothing if its source lacks keys, unless that is accepted', async () => {
    const { one, source, plans, apply } = await scene();
    await one.change('a/k=1');
    source.shortfalls = () => [{ kind: 'missing-in-log', text: 'a part of the log' }];
    const plan = plans[name]();
    const stopped = await apply(plan);
    expect([stopped.written, stopped.shortfalls]).toMatchObject([0, [{ kind: 'missing-in-log' }]]);
    const done = await apply(plan, { allowsIncomplete: true });
    expect([done.written, done.isComplete, done.shortfalls]).toEqual([1, false, []]);
  });

  it('writes nothing from a damaged file', async () => {
    const { one, other, source, plans, apply } = await scene();
    await one.change('a/k=1');
    Object.assign(source, { kind: 'database' });
    source.shortfalls = () => [{ kind: 'damaged-file', text: 'db is damaged: cut' }];
    const applied = apply(plans[name](), { allowsIncomplete: true });
    await expect(applied.then((report) => report.requireComplete())).rejects.toThrow('damaged');
    expect(await other.contents()).toEqual([]);
  });
});

it('plans hold a limited number of keys at a time', async () => {
  const { source, plans, fill } = await scene();
  await fill(512, 1);
  const onProgress = vi.fn();
  expect(await batchSizes(await plans.copy({ onProgress }))).toEqual([500, 12]);
  expect(onProgress.mock.calls).toMatchObject([[{ done: 500 }], [{ isLast: true }]]);
  expect(await batchSizes(await plans.restore())).toEqual([500, 12]);
  const plan = await plans.revert();
  const page = vi.spyOn(source as ClusterSource, 'countedPage');
  expect(await batchSizes(plan)).toEqual(Array(8).fill(64));
  expect(page.mock.calls.length).toBeLessThan(16);
});

it('plans hold a limited number of bytes at a time', async () => {
  const { other, plans, fill } = await scene();
  await fill(5, 2 ** 20);
  expect(await batchSizes(await plans.copy())).toEqual([4, 1]);
  await other.client.put('a/1000', 'w'.repeat(2 ** 20));
  expect(await batchSizes(await plans.restore())).toEqual([3, 2]);
});

it('a restore asks once for each lease, and reads one key to learn the revision', async () => {
  const { one, other, into, plans, apply } = await scene();
  await one.change('a/1=1@7', 'a/2=2@7');
  await other.change('a/1=1', 'a/2=2');
  const [asked, page] = [vi.spyOn(other.client.lease, 'timeToLive'), vi.spyOn(into, 'page')];
  expect((await apply(plans.restore(), { lostLeases: 'drop' })).count('kept')).toBe(2);
  expect(asked).toHaveBeenCalledOnce();
  expect(page.mock.calls[0]).toMatchObject([{ limit: 1, keysOnly: true }]);
});

it.each(['copy', 'restore'] as const)(
  'a plan to %s takes an older version for a conflict',
  async (name) => {
    const { one, other, plans, apply } = await scene();
    await one.change('a/k=1', 'a/k=2', 'a/l=1');
    await other.change('a/k=1');
    expect((await apply(plans[name]())).isStopped).toBe(true);
    await apply(plans[name](), { keepsExisting: true });
    expect(await other.contents()).toEqual(['a/k=1', 'a/l=1']);
  },
);

describe('a copy', () => {
  it.each([
    ['a/k=1', 'skip'],
    ['a/k=2', 'drop'],
    ['a/k=1@8', 'drop'],
  ] as const)('does not take %s for its own work with "%s"', async (present, lostLeases) => {
    const { one, other, plans, apply } = await scene();
    await one.change('a/k=1@7');
    await other.change(present);
    const report = await apply(plans.copy(), { lostLeases });
    expect(report).toMatchObject({ isStopped: true, notWritten: [{ result: 'kept' }] });
  });

  it('finds one cluster by a lease, but grants none in a dry run, and takes no error for an answer', async () => {
    const { one, other, plans } = await scene();
    await expect(plans.copy({ isPrefix: false })).rejects.toMatchObject({
      hint: expect.stringContaining('--prefix'),
    });
    // With the same key at the same revision in both, only a lease tells the two apart.
    await one.change('a/k=1');
    await other.change('a/k=1');
    const [grant, origin] = [vi.spyOn(other.client.lease, 'grant'), { client: other.client }];
    const itself = { origin, source: new ClusterSource({ client: other.client, name: 'other' }) };
    await plans.copy({ origin: { client: one.client }, isDryRun: true });
    await expect(plans.copy({ ...itself, isDryRun: true })).rejects.toThrow('overlap');
    expect(grant).not.toHaveBeenCalled();
    await expect(plans.copy(itself)).rejects.toThrow('overlap');
    await plans.copy({ origin: { client: one.client } });
    const revoke = vi.spyOn(one.client.lease, 'revoke').mockRejectedValueOnce(new Error('cut'));
    await expect(plans.copy({ origin: { client: one.client } })).rejects.toThrow('cut');
    expect(revoke.mock.lastCall?.[1]).toEqual({ expected: 'LeaseNotFound' });
  });
});

it.each([
  [false, [32, 32]],
  [true, [64]],
] as const)(
  'an import with overwrites %s checks its file first, and then writes %j',
  async (overwrites, sizes) => {
    const records = Array.from({ length: 64 }, (_, at) => ({
      key: Buffer.of(at),
      content: undefined,
      notAfter: 0,
      isCopy: false,
    }));
    const read = vi.fn(async function* (_isCheck: boolean) {
      yield records;
    });
    expect(await batchSizes(await planImport({ read, overwrites }))).toEqual(sizes);
    expect(read.mock.calls).toEqual([[true], [false]]);
  },
);

it('the search for a last change gives only the hints that apply', async () => {
  const { source } = await scene();
  const search = (key: string) => lastChange({ source, range: prefixRange(key), decoding: {} });
  for (const key of ['k', 'k1', '1k'])
    await expect(search(key)).rejects.toMatchObject({
      message: `one shows no change of ${key}`,
      hint: undefined,
    });
  await expect(search('12..13,15')).rejects.toMatchObject({
    hint: '"revert --rev 12..13,15" reverts a revision',
  });
  vi.spyOn(source, 'revisions').mockResolvedValue({
    current: 1,
    compacted: 0,
    gaps: [{ from: 5, to: 6 }],
  });
  await expect(search('k')).rejects.toMatchObject({
    hint: 'the history has a gap at revisions 5 to 6',
  });
});

it('an import remembers only so many keys to find one with two values', async () => {
  async function* read() {
    yield ['j', 'k', 'k'].map((key, at) => ({
      key: Buffer.from(key),
      content: { value: Buffer.of(at), lease: 0n },
      notAfter: 0,
      isCopy: false,
    }));
  }
  const plan = (maxRememberedKeys: number) => planImport({ read, maxRememberedKeys });
  await expect(plan(2)).rejects.toThrow('k occurs with different values');
  expect(await batchSizes(await plan(1))).toEqual([3]);
});
