import { describe, expect, it } from 'vitest';
import { shellWord } from '../../src/base/shell-word.js';
import { describeReleases } from '../support/describe-releases.js';
import { canRunNodes } from '../support/nodes/kubeadm-node.js';
import { Machine, privateNetwork } from '../support/nodes/machine.js';
import { Supervisor } from '../support/nodes/supervisor.js';
import { commandsUnder } from './backup-guide.js';
import { debianMachine } from './recovery-clusters.js';

/* Runs the blocks that start a real etcd, besides those of a recovery. */

const [INIT = '', INSTALL = ''] = commandsUnder('Set up a cluster', 'docs/operating.md');
const [CONVERT = ''] = commandsUnder('Snapshots and backups', 'docs/moving.md');
const VOTERS = 'etcdkit wait --healthy --cluster; etcdctl member list | grep -c false';

describe.skipIf(!canRunNodes)('a real etcd', () => {
  describeReleases('by the guides', [6, 5], (release) => {
    it('starts from the units of "cluster init"', async () => {
      const network = await privateNetwork();
      const own = await Machine.create(network, 'workstation');
      await own.run(INIT.replace(/10\.0\.0\.(\d)/g, (_, n) => `127.0.0.1:${n}2379:${n}2380`));
      for (const name of ['a', 'b', 'c']) {
        const machine = await debianMachine(network, name, release);
        await Supervisor.systemd(machine);
        await machine.run(`cp -r ${shellWord(own.root)}/my-cluster/members/${name} .
          ${INSTALL.replace(/\ba\b/g, name)}`);
      }
      expect(await own.run(`. my-cluster/admin/etcdctl.env; ${VOTERS}`)).toBe('3');
    });

    it("serves a converted backup of etcdkit's server", async () => {
      const machine = await Machine.create(await privateNetwork(), 'host', release);
      const server = machine.start('exec etcdkit serve');
      await machine.run('etcdkit wait --healthy; etcdkit put a b; etcdkit backup run --to backups');
      await server.stop();
      await machine.run(CONVERT.replace('3.6', `3.${release.minor}`));
      machine.start('exec etcd --data-dir for-etcd');
      const status = await machine.run('etcdkit wait a --value b; etcdctl endpoint status');
      expect(status).toContain(`, ${release.version}, `);
    });
  });
});
