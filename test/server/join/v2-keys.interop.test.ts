import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { writeMany } from '../../support/acknowledged-load.js';
import { describeReleases } from '../../support/describe-releases.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { Host, memberNames } from './support.js';

/** More than the 5000 entries that etcd keeps after a snapshot. */
const WRITES_FOR_SNAPSHOT = 5300;

describeReleases('a join that would drop keys of the v2 API', [5], (release) => {
  async function etcdWithV2Key() {
    const flags = ['--enable-v2', '--snapshot-count=100', '--unsafe-no-fsync'];
    const etcd = await startRealEtcd({ release, flags });
    const client = new Client({ endpoints: [etcd.endpoint] });
    onTestFinished(async () => {
      client.close();
      await etcd.stop();
    });
    const url = `http://${etcd.endpoint}/v2/keys/k`;
    expect((await fetch(`${url}?value=v`, { method: 'PUT' })).ok).toBe(true);
    return { client, url, flags: [`--join=${etcd.endpoint}`, '--replace=real'] };
  }

  it('stops at the log entry', async () => {
    const { client, flags } = await etcdWithV2Key();
    const host = await Host.create('new');
    await expect(host.start(...flags)).rejects.toThrow('/1/k to the v2 store');
    expect(await memberNames(client)).toEqual(['?', 'real']);
  });

  it('stops at the snapshot on every start, until the keys are deleted', async () => {
    const { client, url, flags } = await etcdWithV2Key();
    await writeMany(client, WRITES_FOR_SNAPSHOT);
    const host = await Host.create('new');
    for (let start = 0; start < 2; start++) {
      await expect(host.start(...flags)).rejects.toThrow('keys or users of the v2 API');
      expect(await memberNames(client)).toEqual(['?', 'real']);
    }
    expect((await fetch(url, { method: 'DELETE' })).ok).toBe(true);
    await host.join(...flags);
    expect(await memberNames(host.client())).toEqual(['new']);
  });
});
