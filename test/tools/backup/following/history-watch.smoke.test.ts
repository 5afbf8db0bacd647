/** A compaction can hide whether a cluster continues the stored changes. Nothing is added then. */

import { expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../../src/client/client.js';
import { HistoryWatch } from '../../../../src/tools/backup/following/history-watch.js';
import type { Position } from '../../../../src/tools/backup/segments/segment.js';
import { startBackedUp } from '../../../commands/sources/support.js';

/** The last revision that is stored. */
const STORED = 3;

/** Starts a member whose history has this value at the stored revision, and one later change. */
async function memberWith(value: string): Promise<Client> {
  const member = await startBackedUp();
  onTestFinished(() => member.stop());
  for (const each of ['first', value, 'later']) await member.put('/k', each);
  return member.client;
}

function watchOf(client: Client, start: Position): HistoryWatch {
  const watch = new HistoryWatch({ client, callOptions: () => ({}), onEvent() {} }, start);
  onTestFinished(() => watch.cancel());
  return watch;
}

async function storedEnd(client: Client): Promise<Position> {
  const watch = watchOf(client, { revision: STORED, hash: undefined });
  await watch.changes.next();
  expect(watch.startHash).toBeDefined();
  return { revision: STORED, hash: watch.startHash };
}

it('another history is not continued if it is compacted at the stored revision', async () => {
  const end = await storedEnd(await memberWith('stored'));
  const other = await memberWith('other');
  await other.kv.compact({ revision: STORED, physical: true });
  await expect(watchOf(other, end).changes.next()).rejects.toMatchObject({
    name: 'HistoryLostError',
    message: expect.stringContaining('has compacted'),
  });
});

it('the same history is continued if it is compacted at the stored revision', async () => {
  const own = await memberWith('stored');
  const end = await storedEnd(own);
  await own.kv.compact({ revision: STORED, physical: true });
  expect((await watchOf(own, end).changes.next()).value).toMatchObject({ revision: STORED + 1 });
});
