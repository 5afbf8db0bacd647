import { spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { hold, removeLeftovers } from '../../../../src/base/platform/files/leftovers.js';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { temporaryDirectory } from '../../../../src/base/platform/files/temporary-directory.js';
import { newDirectoryPath } from '../../../../src/base/platform/files/temporary-names.js';
import { WholeFile } from '../../../../src/base/platform/files/whole-file.js';
import { tempDir } from '../../../support/temp-dir.js';

const NOBODY = 65534;
const isLinux = process.platform === 'linux';
/** The name of a process in another container, or on another machine. */
const ELSEWHERE = 'etcdkit-source-0000000_1_abcdef.tmp';

let parent: string;
beforeEach(async () => {
  parent = await tempDir();
});

function withData(path: string): string {
  fs.mkdirSync(path);
  fs.writeFileSync(join(path, 'snapshot'), 'secret');
  return path;
}

const ofThisProcess = () => newDirectoryPath(parent, 'etcdkit-source-');
const ofDeadProcess = () =>
  ofThisProcess().replace(`_${process.pid}_`, `_${spawnSync(process.execPath, ['-v']).pid}_`);

async function namesLeft(): Promise<string[]> {
  await removeLeftovers(parent);
  return fs.readdirSync(parent);
}

describe('the next run', () => {
  it('removes the directory of a dead process, and not that of a living one', async () => {
    const [living] = [withData(ofThisProcess()), withData(ofDeadProcess())];
    expect(await namesLeft()).toEqual([basename(living)]);
  });

  it.runIf(isLinux)('goes by the lock, whichever process has the id today', async () => {
    const holds = [await hold(withData(join(parent, ELSEWHERE)))];
    holds.push(await hold(withData(ofThisProcess())), await hold(withData(ofDeadProcess())));
    expect(await namesLeft()).toHaveLength(3);
    for (const each of holds) each.release();
    expect(await namesLeft()).toEqual([]);
  });

  it('waits an hour for a process elsewhere whose lock cannot be seen', async () => {
    withData(join(parent, ELSEWHERE));
    const lookAfter = (minutes: number) =>
      removeLeftovers(parent, undefined, Date.now() + minutes * 6e4);
    await lookAfter(59);
    expect(fs.readdirSync(parent)).toEqual([ELSEWHERE]);
    await lookAfter(61);
    expect(fs.readdirSync(parent)).toEqual([]);
  });

  it('leaves a large file that is being written', async () => {
    const file = await WholeFile.create(nodeFs, join(parent, 'file'), { leavesRoom: true });
    expect(await namesLeft()).toEqual([basename(file.partPath)]);
    await file.publish();
    expect(await namesLeft()).toEqual(['file']);
  });

  it('leaves what is kept on purpose', async () => {
    const kept = await temporaryDirectory('etcdkit-edit-', { parent });
    kept.keep();
    fs.renameSync(dirname(kept.path), ofDeadProcess());
    expect(await namesLeft()).toHaveLength(1);
  });

  it.runIf(isLinux)('starts no program for what is kept, or in use on this machine', async () => {
    const [kept, living] = [
      await temporaryDirectory('etcdkit-edit-', { parent }),
      await temporaryDirectory('etcdkit-source-', { parent }),
    ];
    onTestFinished(() => living.remove());
    kept.keep();
    const programs = await tempDir();
    fs.writeFileSync(join(programs, 'flock'), `#!/bin/sh\n: >"$0.ran"; exit 1`, { mode: 0o755 });
    vi.stubEnv('PATH', programs);
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(await namesLeft()).toHaveLength(2);
    expect(fs.readdirSync(programs)).toEqual(['flock']);
  });

  it('leaves names that only look like ours', async () => {
    const names = ['etcdkit-backup-2026-01-31.tmp', 'etcdkit-source-AbCd12', `my-${ELSEWHERE}`];
    for (const name of names) withData(join(parent, name));
    await removeLeftovers(parent, undefined, Infinity);
    expect(fs.readdirSync(parent)).toHaveLength(names.length);
  });

  it.skipIf(process.platform === 'win32')('follows no symbolic link', async () => {
    const precious = withData(join(await tempDir(), 'precious'));
    fs.symlinkSync(precious, ofDeadProcess());
    fs.symlinkSync(precious, join(withData(ofDeadProcess()), 'link'));
    expect(await namesLeft()).toHaveLength(1);
    expect(fs.readdirSync(precious)).toEqual(['snapshot']);
  });

  it.runIf(process.geteuid?.() === 0)('leaves the files of another user', async () => {
    fs.chownSync(withData(ofDeadProcess()), NOBODY, NOBODY);
    expect(await namesLeft()).toHaveLength(1);
  });
});

it.runIf(isLinux)('a temporary directory is private whatever the umask', async () => {
  const umask = process.umask(0);
  onTestFinished(() => void process.umask(umask));
  const { path, remove } = await temporaryDirectory('etcdkit-source-', { parent });
  const modes = [dirname(path), path].map((each) => fs.statSync(each).mode & 0o777);
  await remove();
  expect([modes, fs.readdirSync(parent)]).toEqual([[0o700, 0o700], []]);
});
