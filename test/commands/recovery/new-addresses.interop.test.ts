import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { EtcdProcess } from '../../../src/testing/real/etcd-process.js';
import { succeed } from '../../safety/support.js';
import { describeReleases } from '../../support/describe-releases.js';
import { freePort } from '../../support/loopback.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

describeReleases('members that are restored for new machines', ['main'], (release) => {
  it.each(['--all-members', '--all-members --for=kubernetes', 'one by one'])(
    'start with the printed flags: %s',
    async (way) => {
      const root = await tempDir();
      const old = await startRealEtcd({ release });
      onTestFinished(() => old.stop());
      await succeed(`put color red --endpoints=${old.endpoint}`);
      await succeed(`backup run --to=${root}/store --endpoints=${old.endpoint}`);
      await old.kill();

      const peers: string[] = [];
      for (const name of ['x', 'y', 'z'])
        peers.push(`${name}=http://127.0.0.1:${await freePort()}`);
      const restore = (flags: string) =>
        succeed(`backup restore ${root}/store --initial-cluster=${peers} ${flags}`);
      let steps = '';
      if (way !== 'one by one') steps = await restore(`${way} --to=${root}/it's`);
      else
        for (const [name, url] of peers.map((peer) => peer.split('=')))
          steps += await restore(
            `--name=${name} --initial-advertise-peer-urls=${url} --data-dir=${root}/${name}`,
          );
      const lines = [...steps.matchAll(/^ +etcd (--.*)/gm)].map(([, flags]) => flags);
      expect(lines).toHaveLength(3);

      // The helper gives each the flags of the old member first, and the last value of a flag counts.
      const members = await Promise.all(
        lines.map(async (line) => {
          const { stdout } = await execa('sh', ['-c', `printf '%s\\n' ${line}`]);
          const member = await startRealEtcd({ release, flags: stdout.split('\n') });
          onTestFinished(() => member.stop());
          return member;
        }),
      );
      for (const { endpoint } of members)
        expect(await succeed(`get color --endpoints=${endpoint}`)).toBe('color\nred\n');
      const list = JSON.parse(
        await succeed(`member list -w=json --endpoints=${members[0]?.endpoint}`),
      );
      const started: { name: string; peerURLs: string[] }[] = list.members;
      expect(started.map(({ name, peerURLs }) => `${name}=${peerURLs}`).sort()).toEqual(peers);
    },
  );

  it('become healthy by the printed steps although the backup has an alarm', async () => {
    const root = await tempDir();
    const old = await startRealEtcd({ release });
    onTestFinished(() => old.stop());
    const restoredSteps = async (name: string, peer: string) => {
      await succeed(`backup run --to=${root}/store --endpoints=${old.endpoint}`);
      return succeed(
        `backup restore ${root}/store --all-members --to=${root}/${name} --initial-cluster=x=${peer}`,
      );
    };
    const peer = `http://127.0.0.1:${await freePort()}`;
    expect(await restoredSteps('sound', peer)).not.toContain('alarm disarm');

    const client = new Client({ endpoints: [old.endpoint] });
    onTestFinished(() => client.close());
    const memberID = (await client.maintenance.status()).header?.memberId ?? 0n;
    const action = AlarmRequest_AlarmAction.ACTIVATE;
    await client.maintenance.alarm({ action, memberID, alarm: AlarmType.NOSPACE });
    const steps = await restoredSteps('full', peer);
    const flags = /^ +etcd (--.*)/m.exec(steps)?.[1]?.split(' ') ?? [];
    await old.kill();
    // `startRealEtcd` would wait for the health that the alarm prevents.
    const clients = ['listen', 'advertise'].map(
      (use) => `--${use}-client-urls=http://${old.endpoint}`,
    );
    const member = new EtcdProcess([release.etcd, ...flags, ...clients]);
    onTestFinished(() => member.end('SIGKILL'));
    await until('it answers', () =>
      client.get('color').then(
        () => true,
        () => false,
      ),
    );

    const commands = [...steps.matchAll(/`etcdctl (.*?)`/g)].map(([, line = '']) => line);
    expect(commands).toEqual(['alarm disarm', 'endpoint health --cluster']);
    expect(() => old.ctl(['endpoint', 'health', '--cluster'])).toThrow();
    for (const line of commands) old.ctl(line.split(' '));
    expect(String(old.ctl(['put', 'color', 'green']))).toBe('OK\n');
  });
});
