import * as fs from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

const NOBODY = 65534;
const modeOf = (path: string) => (fs.statSync(path).mode & 0o777).toString(8);

async function kit(...argv: string[]): Promise<string> {
  const { stderr, exitCode } = await runLine('etcdkit', argv);
  expect(exitCode, String(stderr)).toBe(0);
  return String(stderr);
}

describe.skipIf(!hasRealEtcd || process.platform === 'win32')('without a umask', () => {
  let etcd: RealEtcd;
  let root: string;
  beforeAll(async () => {
    etcd = await startRealEtcd();
  });
  afterAll(() => etcd.stop());
  beforeEach(async () => {
    root = await tempDir();
    etcd.ctl(['put', '/key', 'secret']);
    const umask = process.umask(0);
    onTestFinished(() => void process.umask(umask));
  });

  const access = () => [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND];

  /** Makes a file as `touch` does. */
  function touched(name: string): string {
    const path = join(root, name);
    fs.writeFileSync(path, '');
    if (process.geteuid?.() === 0) fs.chownSync(path, NOBODY, NOBODY);
    return path;
  }

  it.each([
    ['a snapshot', (path: string) => ['snapshot', 'save', path]],
    ['a bundle', (path: string) => ['doctor', `--bundle=${path}`]],
  ])('%s over a file that all could read is for its owner alone', async (_name, line) => {
    const path = touched('file');
    const { uid, gid } = fs.statSync(path);
    await runLine('etcdkit', [...line(path), ...access()]);
    expect(fs.statSync(path)).toMatchObject({ uid, gid, mode: 0o100600 });
    expect(fs.statSync(path).size).toBeGreaterThan(0);
  });

  it('the metrics of a backup stay readable for their collector', async () => {
    const [old, added] = [touched('old.prom'), join(root, 'new.prom')];
    fs.chmodSync(old, 0o640);
    for (const file of [old, added])
      await kit('backup', 'run', `--to=${root}/store`, `--metrics-file=${file}`, ...access());
    expect([old, added].map(modeOf)).toEqual(['640', '644']);
  });

  it('backups, saved deletions and data directories are private throughout', async () => {
    await kit('backup', 'run', `--to=${root}/store`, ...access());
    await kit('del', '/key', `--save-to=${root}/deleted`, ...access());
    await kit('backup', 'restore', `${root}/store`, `--data-dir=${root}/new/data`);
    const database = `${root}/new/data/member/snap/db`;
    fs.chmodSync(database, 0o644);
    await kit('defrag', `--data-dir=${root}/new/data`);
    await kit('bbolt', 'compact', `--output=${root}/compact.db`, database);
    const names = fs.readdirSync(root, { recursive: true }).map(String);
    expect(names.filter((name) => !modeOf(join(root, name)).endsWith('00'))).toEqual([]);
  });

  it.each([
    ['a certificate alone stays readable for all', false, 0o644, ['644', '644']],
    ["a key stays readable for a service's group", true, 0o640, ['640', '600']],
    ['a key is closed to all others', true, 0o644, ['640', '600']],
  ])('after a renewal, %s', async (_title, hasKey, mode, expected) => {
    await kit('cluster', 'init', 'a=127.0.0.1', `--to=${root}/cluster`, '--days=30');
    const admin = join(root, 'cluster/admin');
    const [file, key] = [join(admin, 'admin.crt'), join(admin, 'admin.key')];
    expect(modeOf(key)).toBe('600');
    if (hasKey) fs.appendFileSync(file, fs.readFileSync(key));
    fs.chmodSync(file, mode);
    const stderr = await kit('cert', 'renew', `${root}/cluster`);
    const old = fs.readdirSync(admin).filter((name) => name.endsWith('.old'));
    expect([file, ...old.map((name) => join(admin, name))].map(modeOf)).toEqual(expected);
    expect(stderr.includes('every user can read the private key')).toBe(hasKey && mode === 0o644);
  });
});
