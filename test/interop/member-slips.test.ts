import { expect, it, onTestFinished } from 'vitest';
import { describeReleases } from '../support/describe-releases.js';
import { startRealEtcd } from '../support/real-etcd.js';
import { runLine } from '../support/run-command.js';
import { stablePort } from '../support/stable-port.js';
import { tempDir } from '../support/temp-dir.js';

/* Slips that people make while they replace a member. */

describeReleases('while a member is replaced', [6, 5], (release) => {
  it('a hexadecimal name is not reported as a member that is gone', async () => {
    const ports = { client: await stablePort(), peer: await stablePort() };
    const flags = ['--name=db1', `--initial-cluster=db1=http://127.0.0.1:${ports.peer}`];
    const etcd = await startRealEtcd({ release, ports, flags });
    onTestFinished(() => etcd.stop());
    const update = (word: string) =>
      runLine('etcdkit', [
        ...['member', 'update', word, '--peer-urls=http://127.0.0.1:1'],
        `--endpoints=${etcd.endpoint}`,
      ]);
    const named = await update('db1');
    expect(named.exitCode).toBe(128);
    const [, id = ''] = /has the id (\w+)/.exec(`${named.stderr}`) ?? [];
    expect((await update(id)).exitCode).toBe(0);
    expect(`${(await update('db2')).stderr}`).toContain('member not found');
  });

  it('salvage counts no member that etcd has refused to add', async () => {
    const etcd = await startRealEtcd({ release, flags: ['--strict-reconfig-check=false'] });
    onTestFinished(() => etcd.stop());
    const add = (url: string) =>
      etcd.ctl(['member', 'add', 'x', '--learner', `--peer-urls=${url}`]);
    expect(() => add(`http://127.0.0.1:${etcd.ports.peer}`)).toThrow(/Peer URLs already exists/);
    const [, added] = /Member +(\w+) added/.exec(`${add('http://127.0.0.1:1')}`) ?? [];
    expect(() => add('http://127.0.0.1:2')).toThrow(/too many learner members/);
    await etcd.terminate();
    const to = `${await tempDir()}/new`;
    const { stdout } = await runLine('etcdkit', ['salvage', etcd.dataDir, '--to', to, '-w=json']);
    expect(JSON.parse(`${stdout}`).peers).toMatchObject([{ id: added }]);
  });
});
