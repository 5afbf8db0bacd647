import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, it, onTestFinished } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { startEtcd } from '../../../../src/testing.js';
import { Inclusion } from '../../../../src/tools/backup/included/inclusion.js';
import { put } from '../../../commands/recovery/node.js';
import { tempDir } from '../../../support/temp-dir.js';
import { Followers } from './followers.js';

async function followerWithChangedFile() {
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  const root = await tempDir();
  const file = join(root, 'token');
  put(file, 'old');
  const followers = new Followers(join(root, 'store'));
  const keys = { recipients: [await identityToRecipient(await generateX25519Identity())] };
  const inclusion = new Inclusion({ paths: [file], staticPods: undefined, keys, clock: nodeClock });
  const running = await followers.start(etcd.endpoint, { keys, inclusion });
  await followers.wait();
  put(file, 'new');
  return { followers, running };
}

it('a follower that is stopped fails if a stalled store has not taken a changed file', async () => {
  const { followers, running } = await followerWithChangedFile();
  followers.storeState = 'stalled';
  const stopping = running.stop();
  // The timer of the limit is set after the signal.
  await new Promise(setImmediate);
  followers.clock.advance(29_000);
  await expect(stopping).rejects.toThrow('included files');
});

it('a follower that is stopped stores a changed file first', async () => {
  const { followers, running } = await followerWithChangedFile();
  await running.stop();
  expect(followers.events.filter(({ kind }) => kind === 'files')).toHaveLength(2);
});
