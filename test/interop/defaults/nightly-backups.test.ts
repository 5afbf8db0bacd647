import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';

describeReleases('a context with periodic backups of a compacted cluster', ['main'], (release) => {
  let etcd: RealEtcd;
  let home: TempDir;

  async function run(line: string, flags = ['--context=prod', ...PATIENT_FLAGS]) {
    const environment = { HOME: home.path };
    const result = await runLine('etcdkit', [...line.split(' '), ...flags], { environment });
    return { code: result.exitCode, stdout: `${result.stdout}`, stderr: `${result.stderr}` };
  }

  beforeAll(async () => {
    [etcd, home] = await Promise.all([startRealEtcd({ release }), makeTempDir()]);
    await run(`context set prod --endpoints=${etcd.endpoint} --backups=${home.path}/store`, []);
    const put = (...values: string[]) => values.map((value) => etcd.ctl(['put', '/color', value]));
    put('red', 'green');
    expect((await run('backup run')).code).toBe(0);
    put('grey', 'white', 'black');
    etcd.ctl(['compaction', '6']);
    put('blue');
  });
  afterAll(() => Promise.all([etcd.stop(), home.remove()]));

  it('fails a history for the gap only if the gap is among the changes that it shows', async () => {
    const last = await run('history /color --limit=1');
    expect(last).toMatchObject({ code: 0, stdout: expect.stringContaining('blue'), stderr: '' });
    expect((await run('history /color --limit=5')).code).toBe(7);
  });

  it('prints an old state, and is sure of it if the store is the only source', async () => {
    const line = 'get /color --rev=2 --print-value-only';
    const hint = expect.stringContaining('as the only --from');
    expect(await run(line)).toEqual({ code: 7, stdout: 'red\n', stderr: hint });
    const alone = await run(`${line} --from=${join(home.path, 'store')}`);
    expect(alone).toMatchObject({ code: 0, stdout: 'red\n' });
  });

  it('offers --prefix for a key that is also the name of a directory', async () => {
    const { code, stderr } = await run(`grep red ${home.path}/.config/`);
    expect([code, stderr]).toEqual([2, expect.stringMatching(/\n {2}etcdkit grep .*--prefix/)]);
  });
});
