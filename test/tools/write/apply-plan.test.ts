import { expect, it, vi } from 'vitest';
import Import from '../../../src/commands/import.js';
import Undelete from '../../../src/commands/undelete.js';
import { prefixRange } from '../../../src/index.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import type { KeySource } from '../../../src/tools/sources/source.js';
import {
  type ApplyOptions,
  applyPlan,
  type WritePlan,
  type Writer,
} from '../../../src/tools/write/apply-plan.js';
import { planState } from '../../../src/tools/write/state-plan.js';
import { Undo } from '../../../src/tools/write/undo.js';
import { FLAG_REMEDIES } from '../../../src/tools/write/write-policy.js';
import { MAX_NAMED_KEYS, WriteReport } from '../../../src/tools/write/write-report.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';
import { server } from '../cluster/mirror/scene.js';

/** Deletes four keys, and plans to bring them back. */
async function scene() {
  const etcd = await server();
  const { client } = etcd;
  const range = prefixRange('a/');
  await etcd.change('a/1=1', 'a/2=2', 'a/3=3', 'a/4=4');
  const into = new ClusterSource({ client, name: '' });
  const from = { source: into, revision: await etcd.revision() };
  await client.kv.deleteRange(range);
  const plan = await planState({ from, into, range });
  const apply = (options: Partial<ApplyOptions>) =>
    applyPlan(plan, { client, overwrites: true, ...options });
  return { ...etcd, apply };
}

it('leaves alone what is written after the plan, and names what is changed after the write', async () => {
  const { apply, change, contents } = await scene();
  await change('a/1=newer');
  const told: string[] = [];
  await apply({
    keepsExisting: true,
    async onOutcomes(outcomes) {
      if (told.length === 0) await change('a/2', 'a/3=again');
      told.push(...outcomes.map(({ key, result }) => `${key} ${result}`));
    },
  });
  expect(told).toEqual([
    ...['a/1 newer', 'a/2 written', 'a/3 written', 'a/4 written'],
    ...['a/2 deleted-again', 'a/3 changed-again'],
  ]);
  expect(await contents()).toEqual(['a/1=newer', 'a/3=again', 'a/4=4']);
});

it('writes nothing after its signal is aborted', async () => {
  const { apply, contents } = await scene();
  const reason = new Error('stop');
  await expect(apply({ signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
  expect(await contents()).toEqual([]);
});

it('lists the plan in a dry run', async () => {
  const { endpoint, change } = await scene();
  await change('a/1=1', 'a/2=other', 'a/4=4');
  const argv = [`--endpoints=${endpoint}`, 'a/', '--rev=5', '--dry-run', '--overwrite'];
  expect(await runCommand(Undelete, argv)).toEqual({
    stdout: '2 keys would be restored\n',
    stderr: expect.stringMatching(
      /^From the history .*\n~ "a.2" would be replaced\n\+ "a.3" would be created\n$/,
    ),
    exitCode: 0,
  });
});

it('imports all keys that fit a smaller request limit, and names the flag for the others', async () => {
  const { endpoint, client } = await server(['--max-request-bytes=100000']);
  // Together they exceed gRPC's limit too. The first fits only if its value is sent once.
  const sizes = [90_000, 110_000, ...Array<number>(60).fill(10_000)];
  const stdin = sizes
    .map((size, at) => `${JSON.stringify({ key: `n/${at}`, value: 'x '.repeat(size / 2) })}\n`)
    .join('');
  const load = (...flags: string[]) =>
    runCommand(Import, [`--endpoints=${endpoint}`, '-', PATIENT_COMMAND, ...flags], {
      stdin,
    });
  // Only a write shows a limit that is lower than usual.
  expect(await load('--dry-run')).toMatchObject({
    stdout: '62 keys would be written\n',
    exitCode: 0,
  });
  const { stdout, stderr, exitCode } = await load();
  expect([stdout, exitCode]).toEqual(['61 keys written\n', 7]);
  expect(stderr).toMatch(
    /^! "n\/1" is too large for the server\n.*\nError: .*--max-request-bytes/s,
  );
  expect(await client.list('n/')).toHaveLength(61);
});

it('by default neither replaces nor deletes a key', async () => {
  const { client, change, contents } = await server();
  await change('a/1=old', 'a/1=new', 'a/2=new');
  const into = new ClusterSource({ client, name: '' });
  const plan = await planState({
    from: { source: into, revision: 2 },
    into,
    range: prefixRange('a/'),
  });
  expect((await applyPlan(plan, { client })).notWritten).toMatchObject([{ result: 'kept' }]);
  expect(await contents()).toEqual(['a/1=new', 'a/2=new']);
});

it('reports its progress, and sends few requests', async () => {
  const { apply, client } = await scene();
  const [txn, onProgress] = [vi.spyOn(client.kv, 'txn'), vi.fn()];
  await apply({ onProgress });
  expect(onProgress).toHaveBeenLastCalledWith({ step: 'writing', done: 4, total: 0, isLast: true });
  // The rehearsal, the permissions, the writes and the check.
  expect(txn).toHaveBeenCalledTimes(4);
});

/** A source that has leases of this TTL. */
const sourceWith = (leaseSeconds: KeySource['leaseSeconds']) =>
  ({ leaseSeconds, shortfalls: () => [], checked: async () => {} }) as unknown as KeySource;

const GRANT = { lostLeases: 'grant' } as const;
const LEASED: WritePlan = {
  write: (writer) =>
    writer.keys([
      {
        writes: [
          { key: Buffer.from('a/1'), content: { value: Buffer.from('1'), lease: 7n }, notAfter: 0 },
        ],
      },
    ]),
  source: sourceWith(async () => 600),
};

it('uses a lease that was granted meanwhile, and grants none that the source lacks', async () => {
  const { client, contents } = await server();
  const unknown = await applyPlan(
    { ...LEASED, source: sourceWith(async () => undefined) },
    { client, ...GRANT },
  );
  expect(unknown).toMatchObject({ grantedLeases: 0, notWritten: [{ result: 'no-lease' }] });
  // The rehearsal asks first, and the real run just before its own grant.
  const leaseSeconds = vi
    .fn(async (ID: bigint) => (await client.lease.grant({ ID, TTL: 600 })) && 600)
    .mockResolvedValueOnce(600);
  await applyPlan({ ...LEASED, source: sourceWith(leaseSeconds) }, { client, ...GRANT });
  expect(await contents()).toEqual(['a/1=1@7']);
});

it('takes no error for an answer, and writes nothing from an unsound source', async () => {
  const { client, contents } = await server();
  const error = new Error('failed');
  const damage = { kind: 'damaged-file', text: 'it is damaged' } as const;
  const report = await applyPlan(
    { ...LEASED, shortfalls: [damage] },
    { client, allowsIncomplete: true, ...GRANT },
  );
  expect(report).toMatchObject({ isStopped: true, written: 0, shortfalls: [damage] });
  vi.spyOn(client.kv, 'txn').mockRejectedValueOnce(error);
  await expect(applyPlan(LEASED, { client, ...GRANT })).rejects.toBe(error);
  vi.spyOn(client.lease, 'grant').mockRejectedValueOnce(error);
  await expect(applyPlan(LEASED, { client, ...GRANT })).rejects.toBe(error);
  expect(await contents()).toEqual([]);
});

it('gives each call its options, and tells of no empty batch', async () => {
  const { client } = await server();
  const [txn, grant, onOutcomes] = [
    vi.spyOn(client.kv, 'txn'),
    vi.spyOn(client.lease, 'grant'),
    vi.fn(),
  ];
  const { signal } = new AbortController();
  const report = await applyPlan(LEASED, {
    client,
    ...GRANT,
    onOutcomes,
    callOptions: () => ({ signal }),
  });
  for (const [, options] of [...txn.mock.calls, ...grant.mock.calls])
    expect(options?.signal).toBe(signal);
  expect(onOutcomes.mock.calls).toEqual([
    [[{ key: Buffer.from('a/1'), result: 'written', revision: 2 }]],
  ]);
  expect(report).toMatchObject({ undo: 'etcdkit revert --rev=2 --take-leased', isComplete: true });
  // The check needs no values.
  expect(txn.mock.lastCall?.[0].success).toMatchObject([
    { request: { value: { keysOnly: true } } },
  ]);
});

it('undoes no key that was unchanged', async () => {
  const { client, change } = await server();
  await change('a/0=1');
  async function* batches() {
    for (const name of ['a/0', 'a/1', 'a/2'])
      yield {
        writes: [
          { key: Buffer.from(name), content: { value: Buffer.from('1'), lease: 0n }, notAfter: 0 },
        ],
      };
  }
  async function write(writer: Writer) {
    await writer.keys(batches());
    await writer.record([{ key: Buffer.from('a/0'), result: 'unchanged', revision: 2 }]);
  }
  const report = await applyPlan({ write }, { client });
  expect(report).toMatchObject({
    written: 2,
    isComplete: true,
    undo: expect.stringMatching(/--rev=3(..4)?$/),
  });
});

it('counts all keys that are not written, and names only so many', () => {
  const report = new WriteReport(false, {}, FLAG_REMEDIES);
  for (let at = 0; at <= MAX_NAMED_KEYS; at++)
    report.add({ key: Buffer.from('k'), result: 'kept' });
  expect([report.count('kept'), report.notWritten.length]).toEqual([
    MAX_NAMED_KEYS + 1,
    MAX_NAMED_KEYS,
  ]);
});

it('has one undo for all keys beyond a hundred permitted ones', async () => {
  const undo = new Undo(async () => false);
  const keys = Array.from({ length: 102 }, (_, at) => ({ key: Buffer.from(`k${at}`) }));
  await undo.prepare(keys);
  expect(undo.command()).toBeUndefined();
  for (const [at, { key }] of keys.entries()) undo.add(key, at + 1);
  expect(undo.command()).toMatch(
    /^etcdkit revert --rev=101..102 && etcdkit revert --rev=100 --exact/,
  );
});
