import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Lock } from '../../../src/client/concurrency/lock.js';
import { Session } from '../../../src/client/concurrency/session.js';
import { binaryPath } from '../../support/binary.js';
import { ClusterProcesses } from '../../support/cluster-processes.js';
import { finishLoad, testLoad, untilWritten } from '../../support/cluster-test.js';
import {
  buildEarlierServer,
  EARLIER_COMMIT,
  hasEarlierCommit,
} from '../../support/earlier-build.js';
import { sampled } from '../../support/scale.js';
import { tempDir } from '../../support/temp-dir.js';

const KEY = Buffer.from('leased');
const LOCK_TTL_SECONDS = 15;

it
  .skipIf(!hasEarlierCommit())
  .each(sampled(['e78380e0', 'd5539fe8', 'c77abb3e', EARLIER_COMMIT], 4))(
  'a cluster is upgraded from %s member by member under writes and a lock, and one goes back',
  async (commit) => {
    const earlier = await buildEarlierServer(await tempDir(), commit);
    // A member that was down needs a snapshot.
    const flags = ['--snapshot-count=50', '--snapshot-catchup-entries=10'];
    const cluster = await ClusterProcesses.plan(await tempDir(), { kinds: 'ooo', flags });
    onTestFinished(() => cluster.stop());
    const { members } = cluster;
    for (const member of members) member.script = earlier;
    cluster.form();
    for (const member of members) await member.untilServing();
    const client = cluster.client();
    const { ID } = await client.lease.grant({ TTL: 3600 });
    await client.kv.put({ key: KEY, lease: ID });
    const lockOf = async () => new Lock(await Session.open(client, LOCK_TTL_SECONDS), 'lock');
    const [holder, waiter] = [await lockOf(), await lockOf()];
    await holder.acquire();
    let isHandedOver = false;
    const waiting = waiter.acquire().then(() => {
      isHandedOver = true;
    });
    const load = testLoad(cluster, 1);

    for (const [step, member] of [...members, ...members.slice(0, 1)].entries()) {
      await member.end(step % 2 === 0 ? 'SIGTERM' : 'SIGKILL');
      await untilWritten(cluster, load, 120);
      member.script = step < members.length ? binaryPath('etcd') : earlier;
      member.start();
      await member.untilServing();
      await cluster.moveLeader(member);
      await untilWritten(cluster, load, 20);
    }

    expect([holder.session.state, isHandedOver]).toEqual(['alive', false]);
    await holder.release();
    await waiting;
    await finishLoad(cluster, load);
    for (const member of members) {
      expect((await member.client.kv.range({ key: KEY })).kvs[0]?.lease).toBe(ID);
      expect(member.log).not.toMatch(/lost entries|is damaged|another history/);
      // The upgraded cluster will notice its next restore.
      expect(await readFile(join(member.dataDir, 'member/snap/history'), 'utf8')).toMatch(/^new\//);
    }
  },
);
