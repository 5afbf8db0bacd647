import { expect, it } from 'vitest';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { backedUp } from '../sources/support.js';
import { Site } from './site.js';

describeReleases(
  'an emptied cluster with the shortest possible Raft log',
  ALL_RELEASES,
  (release) => {
    it.each([false, true])(
      'is not taken for a restored one (compacted: %s)',
      async (isCompacted) => {
        const site = await Site.start();
        for (const key of ['/a', '/b', '/c']) await site.member.put(key, 'precious');
        await site.backUp();
        const etcd = await startRealEtcd({ release, dataDir: site.newPath() });
        await site.use(backedUp({ endpoint: etcd.endpoint, stop: () => etcd.kill() }));
        await site.member.put('/started', 'yes');
        if (isCompacted) await site.member.client.kv.compact({ revision: 2, physical: true });
        await site.backUp();
        expect(await site.run('backup verify STORE')).toMatchObject({
          exitCode: 1,
          stderr: expect.stringContaining('come back empty'),
        });
      },
    );
  },
);
