import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import Diff from '../../src/commands/diff.js';
import SnapshotDiff from '../../src/commands/snapshot/diff.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { type RealCluster, startRealCluster } from '../support/real-cluster.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

describe.skipIf(!hasRealEtcd)('snapshot diff', () => {
  it('lists the changes since a snapshot, and nothing else', async () => {
    const real = await startRealEtcd({ flags: ['--unsafe-no-fsync'] });
    try {
      const path = join(await tempDir(), 'before.db');
      for (const key of ['kept', 'changed', 'removed', 'touched']) real.ctl(['put', key, '1']);
      real.ctl(['snapshot', 'save', path]);
      expect(await runCommand(SnapshotDiff, [path, real.endpoint])).toEqual({
        stdout: '0 added, 0 removed, 0 changed\n',
        stderr: '',
        exitCode: 0,
      });
      real.ctl(['put', 'changed', '22']);
      real.ctl(['put', 'touched', '1']);
      real.ctl(['del', 'removed']);
      real.ctl(['put', 'added', 'x']);
      const { stdout, exitCode } = await runCommand(SnapshotDiff, [path, real.endpoint]);
      expect(stdout).toBe(
        [
          '+ "added" (revision 9, version 1, 1 bytes)',
          '~ "changed" (revision 3, version 1, 1 bytes -> revision 6, version 2, 2 bytes)',
          '- "removed" (revision 4, version 1, 1 bytes)',
          '1 added, 1 removed, 1 changed',
          '',
        ].join('\n'),
      );
      expect(exitCode).toBe(1);
      const all = await runCommand(SnapshotDiff, [path, real.endpoint, '--revisions', '-wjson']);
      const lines = all.stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line));
      expect(lines.map(({ kind }) => kind)).toEqual([
        'added',
        'changed',
        'removed',
        'changed',
        undefined,
      ]);
      expect(lines[3]).toMatchObject({
        key: Buffer.from('touched').toString('base64'),
        before: { mod_revision: 5, version: 1 },
        after: { mod_revision: 7, version: 2 },
      });
      expect(lines[4]).toEqual({ summary: { added: 1, removed: 1, changed: 2 } });
    } finally {
      await real.stop();
    }
  });

  it('fails if a file does not exist', async () => {
    const { stderr, exitCode } = await runCommand(SnapshotDiff, ['/nowhere/a', '/nowhere/b']);
    expect(stderr).toBe('Error: stat /nowhere/a: no such file or directory\n');
    expect(exitCode).toBe(2);
  });
});

describe.skipIf(!hasRealEtcd)('two running members', () => {
  const COMPARISONS = {
    diff: (first: string, second: string) =>
      runCommand(Diff, [`--from=${first}`, `--to=${second}`, '--summary', PATIENT_COMMAND]),
    'snapshot diff': (first: string, second: string) => runCommand(SnapshotDiff, [first, second]),
  };
  let cluster: RealCluster;
  beforeAll(async () => {
    cluster = await startRealCluster(2);
  });
  afterAll(() => cluster.stop());

  /** Writes a key again and again, until the test ends. */
  function keepWriting(endpoints: string): void {
    const client = new Client({ endpoints });
    let isBusy = true;
    const writing = (async () => {
      for (let count = 0; isBusy; count++) await client.put('/status', `${count}`);
    })();
    onTestFinished(async () => {
      isBusy = false;
      await writing;
      await client.close();
    });
  }

  it.each(Object.entries(COMPARISONS))('of a busy cluster are equal for %s', async (_, compare) => {
    const [first = '', second = ''] = cluster.endpoints.split(',');
    keepWriting(first);
    for (const [from, to] of [
      [first, second],
      [second, first],
      [first, second],
    ] as const) {
      const { stdout, stderr, exitCode } = await compare(from, to);
      expect([stdout, exitCode], stderr).toEqual(['0 added, 0 removed, 0 changed\n', 0]);
    }
  });

  it('differ if one has lost the last write, although they are equal up to there', async () => {
    const [whole, behind] = await Promise.all([startRealEtcd(), startRealEtcd()]);
    onTestFinished(async () => void (await Promise.all([whole.stop(), behind.stop()])));
    for (const member of [whole, behind]) member.ctl(['put', '/same', '1']);
    whole.ctl(['put', '/lost', '1']);
    for (const compare of Object.values(COMPARISONS)) {
      expect((await compare(whole.endpoint, behind.endpoint)).stdout).toMatch(/^- "?\/lost/);
      expect((await compare(behind.endpoint, whole.endpoint)).stdout).toMatch(/^\+ "?\/lost/);
    }
  });
});
