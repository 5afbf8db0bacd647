import { cp, mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { contentsOf, fillEtcd, withClient } from '../support/etcd-contents.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { type RunResult, runBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';

async function real(dataDir: string): Promise<RealEtcd> {
  const etcd = await startRealEtcd({ dataDir });
  onTestFinished(() => etcd.kill());
  return etcd;
}

async function ours(directory: string): Promise<TestEtcd> {
  const etcd = await startEtcd({ storage: { directory } });
  onTestFinished(() => etcd.stop());
  return etcd;
}

function utl(...argv: string[]): Promise<RunResult> {
  return runBinary('etcdutl', argv);
}

async function restored(from: string, to: string, ...flags: string[]): Promise<string> {
  const { exitCode, stderr } = await utl('snapshot', 'restore', from, '--data-dir', to, ...flags);
  expect({ exitCode, stderr: stderr.toString() }).toMatchObject({ exitCode: 0 });
  return to;
}

/** Returns the data that a restore must preserve. */
async function keptOf(endpoint: string) {
  const { hash, revision, users, roles, leases } = await contentsOf(endpoint);
  return { hash, revision, users, roles, leases };
}

/** Fills an etcdkit member and stops it. */
async function filledMember(directory: string) {
  const etcd = await ours(directory);
  await fillEtcd(etcd.endpoint, 100);
  const kept = await keptOf(etcd.endpoint);
  await etcd.stop();
  return kept;
}

describe.skipIf(!hasRealEtcd)('a restored directory', () => {
  it('can be used by a real etcd or by etcdkit, without a flag for the format', async () => {
    const root = await tempDir();
    const source = await ours(join(root, 'source'));
    await fillEtcd(source.endpoint, 100);
    const kept = await keptOf(source.endpoint);
    const snapshot = join(root, 'snapshot.db');
    const endpoints = `--endpoints=${source.endpoint}`;
    expect((await runBinary('etcdctl', [endpoints, 'snapshot', 'save', snapshot])).exitCode).toBe(
      0,
    );
    const theirs = await real(await restored(snapshot, join(root, 'theirs')));
    expect(await keptOf(theirs.endpoint)).toEqual(kept);
    const data = await restored(snapshot, join(root, 'ours'));
    const taken = await ours(data);
    expect(await keptOf(taken.endpoint)).toEqual(kept);
    await taken.stop();
    // The restored database was removed after its import, because the snapshot has the same data.
    const names = await readdir(join(data, 'member/snap'));
    expect(names.filter((name) => name.includes('db')).sort()).toEqual(['db.lmdb', 'db.lmdb-lock']);
  });

  it.each([
    ['the file', ['db.lmdb'], 'db.lmdb'],
    ['the file with its reader table', ['db.lmdb', 'db.lmdb-lock'], 'db.lmdb'],
    ['the directory', ['db.lmdb', 'db.lmdb-lock'], '.'],
    ['the file, given by its etcd name (db)', ['db.lmdb'], 'db'],
  ])('can be created from a copied database: %s', async (_, copied, named) => {
    const root = await tempDir();
    const kept = await filledMember(join(root, 'source'));
    const copy = join(root, 'copy');
    await mkdir(copy);
    for (const name of copied) await cp(join(root, 'source/member/snap', name), join(copy, name));
    const path = join(copy, named);
    const refused = await utl('snapshot', 'restore', path, '--data-dir', join(root, 'refused'));
    expect(refused.exitCode).toBe(1);
    expect(refused.stderr.toString()).toContain('--skip-hash-check');
    const theirs = await real(await restored(path, join(root, 'theirs'), '--skip-hash-check'));
    expect(await keptOf(theirs.endpoint)).toEqual(kept);
    const flags = ['--skip-hash-check', '--format=etcdkit'];
    const taken = await ours(await restored(path, join(root, 'ours'), ...flags));
    expect(await keptOf(taken.endpoint)).toEqual(kept);
  });

  it('has the current data of a member that etcdkit has taken over from etcd', async () => {
    const root = await tempDir();
    const dataDir = join(root, 'data');
    const first = await real(dataDir);
    first.ctl(['put', 'k', 'old']);
    await first.terminate();
    const taken = await ours(dataDir);
    await withClient(taken.endpoint, ({ kv }) =>
      kv.put({ key: Buffer.from('k'), value: Buffer.from('new') }),
    );
    await taken.stop();
    const path = join(dataDir, 'member/snap/db');
    const again = await real(await restored(path, join(root, 'restored'), '--skip-hash-check'));
    expect(again.ctl(['get', 'k', '--print-value-only']).toString()).toBe('new\n');
    // Earlier builds of etcdkit did not rename etcd's database after they had imported it.
    await cp(join(dataDir, 'member/snap/imported-db'), path);
    const out = join(root, 'refused');
    const refused = await utl('snapshot', 'restore', path, '--skip-hash-check', '--data-dir', out);
    expect(refused.exitCode).toBe(1);
    expect(refused.stderr.toString()).toContain('out of date');
  });
});
