import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { reportsProgressInOrder } from '../../../src/client/feed/releases.js';
import { PermissionType } from '../../../src/client/messages.js';
import { prefixRange } from '../../../src/client/request-fields.js';
import { operation } from '../../../src/client/transactions.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { describeReleases } from '../../support/describe-releases.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { testCompleteHistory } from './complete-history.js';

// 3.4.23 may report progress before it has sent the earlier events.
describeReleases('the history of a real etcd', ['main', 4], (release) => {
  testCompleteHistory(() => startRealEtcd({ release }));

  it('is proved by other keys if reads would cost too much, or else fails', async () => {
    const etcd = await startRealEtcd({ release, flags: ['--max-txn-ops=1000'] });
    const [root, reader] = ['root', 'reader'].map(
      (user) => new Client({ endpoints: [etcd.endpoint], user, password: 'secret' }),
    ) as [Client, Client];
    onTestFinished(async () => {
      for (const client of [root, reader]) client.close();
      await etcd.stop();
    });
    const range = prefixRange('many/');
    let revision = 0;
    for (let part = 0; part < 25; part++) {
      const success = Array.from({ length: 1000 }, (_, n) =>
        operation.put({ key: `many/${part}/${n}` }),
      );
      revision = (await root.kv.txn({ success })).header?.revision ?? 0;
    }
    for (let done = 0; done < 2100; done += 100) {
      await Promise.all(Array.from({ length: 100 }, () => root.put('other', '')));
    }
    const isOrdered = reportsProgressInOrder((await root.maintenance.status()).version);
    const first = (client: Client) =>
      new ClusterSource({ client, name: '', scope: range })
        // The revision before the first has no event in the range, whose response would prove the end.
        .changes({ range, from: revision + 2 })
        .next();
    expect((await first(root)).done).toBe(true);

    await root.auth.roleAdd('reader');
    await root.auth.roleGrantPermission('reader', { permType: PermissionType.READ, ...range });
    for (const name of ['root', 'reader']) {
      await root.auth.userAdd({ name, password: 'secret' });
      await root.auth.userGrantRole(name, name);
    }
    await root.auth.enable();
    if (isOrdered) expect((await first(reader)).done).toBe(true);
    else await expect(first(reader)).rejects.toThrow('does not say when it has sent all changes');
  });
});
