import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { ALL_RELEASES, describeReleases } from '../support/describe-releases.js';
import { startRealEtcd } from '../support/real-etcd.js';
import { runLine } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

async function run(...argv: string[]) {
  const { stdout, stderr, exitCode } = await runLine('etcdkit', argv);
  return { stdout: String(stdout), stderr: String(stderr), exitCode };
}

describeReleases("a folder of etcdctl's snapshots", ALL_RELEASES, (release) => {
  it('gives the newest value, and is stored as four backups', async () => {
    const etcd = await startRealEtcd({ release });
    onTestFinished(() => etcd.stop());
    const [folder, store] = [await tempDir(), await tempDir()];
    for (const day of ['monday', 'tuesday', 'wednesday', 'thursday']) {
      const { header } = JSON.parse(String(etcd.ctl(['put', 'day', day, '-w=json'])));
      etcd.ctl(['compact', '--physical', String(header.revision)]);
      etcd.ctl(['snapshot', 'save', join(folder, `${day}.db`)]);
    }
    await execa('gzip', [join(folder, 'thursday.db')]);
    await execa('zip', ['-mj', join(folder, 'monday.zip'), join(folder, 'monday.db')]);
    await execa('tar', ['czf', join(folder, 'pki.tar.gz'), 'package.json']);

    expect(await run('get', 'day', `--from=${folder}`)).toMatchObject({
      stdout: 'day\nthursday\n',
      exitCode: 0,
    });
    for (let round = 0; round < 2; round++) {
      const taken = await run('backup', 'run', `--from=${folder}`, `--to=${store}`);
      expect(taken.exitCode, taken.stderr).toBe(0);
      const backups = (await run('backup', 'list', store, '-w=json')).stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line));
      expect(backups).toMatchObject([2, 3, 4, 5].map((revision) => ({ revision })));
    }
  });
});
