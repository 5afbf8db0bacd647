import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { succeed } from '../../safety/support.js';
import { describeReleases } from '../../support/describe-releases.js';
import { freePort } from '../../support/loopback.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { tempDir } from '../../support/temp-dir.js';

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
});
