import { expect, it, onTestFinished } from 'vitest';
import {
  type FeedOptions,
  InterruptedError,
  type Revision,
  RevisionFeed,
} from '../../../src/client/feed/revision-feed.js';
import { type Client, operation, prefixRange, RollbackError } from '../../../src/index.js';
import { clientOf, linkTo, server } from '../../tools/cluster/mirror/scene.js';

function feedOf(client: Client, options: FeedOptions): RevisionFeed {
  const feed = new RevisionFeed(client.caller, options);
  onTestFinished(() => feed.end());
  return feed;
}

async function upTo(feed: RevisionFeed, last: number): Promise<Revision[]> {
  const taken: Revision[] = [];
  while (!taken.some(({ revision, isComplete }) => revision === last && isComplete)) {
    taken.push(...((await feed.take()) ?? expect.fail('the feed has ended')));
  }
  return taken;
}

const textsOf = (revisions: readonly Revision[]): string[] =>
  revisions.map(({ revision, events }) => `${revision} ${events.map(({ kv }) => kv?.key).join()}`);

it('gives each revision after its start once, also across interruptions', async () => {
  const from = await server();
  const link = await linkTo(from);
  await from.change('a/1=1', 'a/2=1', 'other=1');
  const feed = feedOf(clientOf(link), { range: prefixRange('a/'), after: 2 });
  expect(textsOf(await upTo(feed, 3))).toEqual(['3 a/2']);
  link.switchTo(from.endpoint);
  await from.client.kv.deleteRange(prefixRange('a/'));
  expect(textsOf(await upTo(feed, 5))).toEqual(['5 a/1,a/2']);
  link.switchTo(from.endpoint);
  await from.change('a/3=1');
  expect(textsOf(await upTo(feed, 6))).toEqual(['6 a/3']);
});

it('joins the fragments of a revision, or marks its parts', async () => {
  const { client } = await server(['--max-request-bytes=200000']);
  for (let index = 0; index < 10; index++) await client.put(`a/${index}`, 'x'.repeat(150_000));
  await client.kv.txn({ success: [operation.deleteRange(prefixRange('a/'))] });
  const options = { range: 'every-revision', after: 11, wantsPreviousValues: true } as const;
  const whole = await upTo(feedOf(client, options), 12);
  expect(whole.map(({ events }) => events.length)).toEqual([10]);
  const parts = await upTo(feedOf(client, { ...options, inParts: true }), 12);
  // The number of parts depends on how the bytes arrive.
  expect(parts.map(({ isComplete }) => isComplete).join()).toMatch(/^(false,)+true$/);
  expect(parts.flatMap(({ events }) => events)).toEqual(whole[0]?.events);
});

it('ends an exact copy at an interruption, after the revisions before it', async () => {
  const from = await server();
  const link = await linkTo(from);
  await from.change('a/1=1');
  const feed = feedOf(clientOf(link), { range: 'every-revision', after: 1 });
  await upTo(feed, 2);
  link.switchTo(from.endpoint);
  await expect(feed.take()).rejects.toBeInstanceOf(InterruptedError);
});

it('refuses the events of another cluster', async () => {
  const from = await server();
  await from.change('a/1=1');
  const feed = feedOf(from.client, { range: 'every-revision', after: 1, clusterId: 1n });
  await expect(feed.take()).rejects.toBeInstanceOf(RollbackError);
});
