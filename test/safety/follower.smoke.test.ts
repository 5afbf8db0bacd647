/** A continuous backup neither ends well with changes unstored, nor hides what no watch reports. */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MINUTE } from '../../src/base/period.js';
import { shortfallsOf } from '../../src/base/shortfall.js';
import type { Client } from '../../src/client/client.js';
import { backedUpMember, listed, restored } from '../commands/backup-scene.js';
import { startSwitchedLink } from '../support/switched-link.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { Followers } from '../tools/backup/window/followers.js';
import { expectRefusal } from './support.js';

/** Starts a follower that has stored the revisions 2 and 3. */
async function following() {
  const store = join(await tempDir(), 'store');
  const member = await backedUpMember(store);
  const link = await startSwitchedLink(member.endpoint);
  onTestFinished(() => link.close());
  const followers = new Followers(store);
  const running = await followers.start(link.endpoint);
  await followers.wait();
  await followers.stored(await member.fill(2));
  await followers.wait();
  return { ...member, store, link, followers, running };
}

it('a follower that is stopped fails if a stalled store has not taken a change', async () => {
  const { followers, running, fill } = await following();
  followers.storeState = 'stalled';
  await followers.inTime(() => fill(1));
  await followers.pass(MINUTE);
  const stopping = running.stop();
  // The timer of the limit is set after the signal.
  await new Promise(setImmediate);
  followers.clock.advance(MINUTE);
  await expect(stopping).rejects.toThrow('(revision 4) are not stored');
});

it('a follower that is stopped stores the last change first', async () => {
  const { store, running, fill } = await following();
  const revision = await fill(1);
  await running.stop();
  expect(await restored(store)).toMatchObject({ exitCode: 0, revision });
});

it('a follower that is stopped fails if it cannot ask for the last changes', async () => {
  const { link, followers, running, fill } = await following();
  link.pause();
  await fill(1);
  const stopping = running.stop().catch(shortfallsOf);
  followers.clock.advance(15_000);
  expect(await stopping).toMatchObject([{ text: expect.stringContaining('revision 3') }]);
});

it('a follower makes a new backup if the store has lost the one that it extends', async () => {
  const { store, followers, fill } = await following();
  const [{ file }] = await listed(store);
  await rm(join(store, file.name));
  await followers.wait(2 * MINUTE);
  const revision = await fill(1);
  await followers.stored(revision);
  expect(await restored(store)).toMatchObject({ exitCode: 0, revision });
});

it('a follower adds no changes of another cluster, even if it has the same ones so far', async () => {
  const { store, link, followers } = await following();
  const other = await backedUpMember(store, { flags: ['--initial-cluster-token=other'] });
  await other.fill(2);
  const revision = await other.fill(1);
  link.switchTo(other.endpoint);
  await followers.stored(revision);
  const backups = await listed(store);
  expect(new Set(backups.map(({ clusterId }) => clusterId)).size).toBe(2);
  expectRefusal(await restored(join(store, backups[0].file.name), `--rev=${revision}`), /revision/);
});

it.each<[string, (client: Client) => Promise<unknown>, RegExp]>([
  ['users', (client) => client.auth.roleAdd('new'), /--allow-incomplete/],
  [
    'members',
    async (client) => {
      const [{ ID = 0n } = {}] = (await client.cluster.memberList()).members;
      await client.cluster.memberUpdate({ ID, peerURLs: ['http://127.0.0.1:2'] });
    },
    /--initial-cluster=\S+/,
  ],
])('no state is restored with outdated %s, unless that is asked for', async (_, change, advice) => {
  const { store, client, followers, fill } = await following();
  await change(client);
  const revision = await fill(1);
  await followers.stored(revision);
  await until('there is a new backup', async () => {
    await followers.wait(MINUTE);
    return (await listed(store)).length === 2;
  });
  const [old] = await listed(store);
  const restore = (...flags: string[]) =>
    restored(join(store, old.file.name), '--all-members', ...flags);
  expect(await restore('--rev=2')).toMatchObject({ exitCode: 0, stderr: '' });
  const refusal = await restore(`--rev=${revision}`);
  expect(refusal).toMatchObject({ exitCode: 7, stdout: '' });
  const consent = advice.exec(refusal.stderr)?.[0] ?? '';
  expect(await restore(`--rev=${revision}`, consent)).toMatchObject({ exitCode: 0, revision });
  expect(await restored(store, '--all-members')).toMatchObject({ exitCode: 0, revision });
});
