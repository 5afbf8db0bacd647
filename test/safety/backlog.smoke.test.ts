import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RpcCaller } from '../../src/client/caller.js';
import { Client } from '../../src/client/client.js';
import { RollbackError } from '../../src/client/errors.js';
import { type Backlog, RevisionFeed } from '../../src/client/feed/revision-feed.js';
import { GrpcCode, RpcError } from '../../src/protocol/proto/errors.js';
import { startEtcd } from '../../src/testing.js';
import { backlogOf } from '../../src/tools/past/backlog.js';
import { prefixRange } from '../../src/tools/sources/source.js';

/* A follower that is far behind must get every change, whatever happens to its shortcut. */

/** After the first batch of a watch, the rest is still not recent. */
const CHANGES = 4200;
const WRITERS = 100;

let etcd: Awaited<ReturnType<typeof startEtcd>>;
let client: Client;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  for (let done = 0; done < CHANGES; done += WRITERS)
    await Promise.all(Array.from({ length: WRITERS }, (_, at) => client.put(`/app/${at}`, 'v')));
});
afterAll(async () => {
  client?.close();
  await etcd?.stop();
});

/** Returns a caller whose every request fails. */
function failingWith(error: Error): RpcCaller {
  return { clock: client.caller.clock, call: () => Promise.reject(error) } as unknown as RpcCaller;
}

/** Follows from the first revision to a change that is made when the backlog has ended. */
async function follow(caller: RpcCaller) {
  const notices: string[] = [];
  let last = Number.POSITIVE_INFINITY;
  const backlog: Backlog = async function* (...request) {
    const isComplete = yield* backlogOf(caller, (line) => notices.push(line))(...request);
    last = (await client.put('/app/last', 'v')).header?.revision ?? 0;
    return isComplete;
  };
  const range = prefixRange(Buffer.from('/app/'));
  let changes = 0;
  for await (const revisions of new RevisionFeed(client.caller, { range, after: 1, backlog })) {
    changes += revisions.flatMap(({ events }) => events).length;
    if ((revisions.at(-1)?.revision ?? 0) >= last) break;
  }
  return { missed: last - 1 - changes, notices };
}

it('the watch delivers what a failed backlog has not', async () => {
  const outage = new RpcError(GrpcCode.Unavailable, 'the member is away');
  expect(await follow(failingWith(outage))).toEqual({
    missed: 0,
    notices: [expect.stringMatching(/plain watch.*the member is away/)],
  });
});

it('the watch delivers everything, without a warning, where it costs little', async () => {
  expect(await follow(client.caller)).toEqual({ missed: 0, notices: [] });
});

it.each([RollbackError.otherHistory(2), new TypeError('a bug')])(
  'a backlog ends the feed with %s',
  async (error) => {
    await expect(follow(failingWith(error))).rejects.toBe(error);
  },
);
