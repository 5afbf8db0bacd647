/** A follower that is far behind gets every change, whatever happens to its shortcut. */

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { RpcCaller } from '../../src/client/caller.js';
import { Client } from '../../src/client/client.js';
import { RollbackError } from '../../src/client/errors.js';
import { type Backlog, RevisionFeed } from '../../src/client/feed/revision-feed.js';
import { GrpcCode, RpcError } from '../../src/protocol/proto/errors.js';
import { TIMES_METHODS } from '../../src/protocol/proto/times-methods.js';
import { startEtcd } from '../../src/testing.js';
import { backlogOf } from '../../src/tools/past/backlog.js';
import { prefixRange } from '../../src/tools/sources/source.js';

/** After the first batch of a watch, the rest is still not recent. */
const CHANGES = 4200;
const WRITERS = 100;
/** The cost of a watch is estimated from the newest changes. This size makes it high. */
const LARGE_CHANGES = 500;
const LARGE_BYTES = 8000;
const OUTAGE = new RpcError(GrpcCode.Unavailable, 'the member is away');

type Cluster = Awaited<ReturnType<typeof startHistory>>;

/** Starts a member whose values all begin with its name. */
async function startHistory(name: string, changes: number) {
  const etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  for (let done = 0; done < changes; done += WRITERS) {
    const value = name.padEnd(done < CHANGES - LARGE_CHANGES ? 0 : LARGE_BYTES);
    await Promise.all(Array.from({ length: WRITERS }, (_, at) => client.put(`/app/${at}`, value)));
  }
  return { etcd, client };
}

let own: Cluster;
let other: Cluster;

beforeAll(async () => {
  own = await startHistory('own', CHANGES);
  // It stays ahead, although each test adds a change to the first.
  other = await startHistory('other', CHANGES + WRITERS);
});
afterAll(async () => {
  for (const cluster of [own, other]) {
    cluster?.client.close();
    await cluster?.etcd.stop();
  }
});

function callerOf({ etcd }: Cluster): RpcCaller {
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(() => client.close());
  return client.caller;
}

function failingWith(error: Error): RpcCaller {
  const caller = callerOf(own);
  vi.spyOn(caller, 'call').mockRejectedValue(error);
  return caller;
}

/** Hides the one call by which a reader tells etcdkit from etcd, whose old revisions are costly. */
function asEtcd(cluster: Cluster): RpcCaller {
  const caller = callerOf(cluster);
  const call = caller.call.bind(caller);
  vi.spyOn(caller, 'call').mockImplementation((method, ...rest) =>
    Object.is(method, TIMES_METHODS.list)
      ? Promise.reject(new RpcError(GrpcCode.Unimplemented, 'unknown service'))
      : call(method, ...rest),
  );
  return caller;
}

/**
 * Follows from the first revision to a change that is made when the backlog has ended.
 * @param caller the one of the backlog
 */
async function follow(caller: RpcCaller) {
  const notices: string[] = [];
  let last = Number.POSITIVE_INFINITY;
  const backlog: Backlog = async function* (...request) {
    const isComplete = yield* backlogOf(caller, (line) => notices.push(line))(...request);
    last = (await own.client.put('/app/last', 'own')).header?.revision ?? 0;
    return isComplete;
  };
  const range = prefixRange(Buffer.from('/app/'));
  let changes = 0;
  for await (const revisions of new RevisionFeed(own.client.caller, { range, after: 1, backlog })) {
    const events = revisions.flatMap((each) => each.events);
    expect(events.find(({ kv }) => !kv?.value.toString().startsWith('own'))).toBeUndefined();
    changes += events.length;
    if ((revisions.at(-1)?.revision ?? 0) >= last) break;
  }
  return { missed: last - 1 - changes, notices };
}

it('the watch delivers what a failed backlog has not', async () => {
  expect(await follow(failingWith(OUTAGE))).toEqual({
    missed: 0,
    notices: [expect.stringMatching(/plain watch.*the member is away/)],
  });
});

it('the watch delivers everything, without a warning, where it costs little', async () => {
  expect(await follow(callerOf(own))).toEqual({ missed: 0, notices: [] });
});

it('an unexpected error of the backlog ends the feed', async () => {
  const bug = new TypeError('a bug');
  await expect(follow(failingWith(bug))).rejects.toBe(bug);
});

describe('where a watch is costly', () => {
  it('a snapshot delivers the changes', async () => {
    expect(await follow(asEtcd(own))).toEqual({
      missed: 0,
      notices: [expect.stringContaining('from a snapshot')],
    });
  });

  it('the snapshot of another cluster is not used', async () => {
    const [caller, stranger] = [asEtcd(own), callerOf(other)];
    vi.spyOn(caller, 'serverStream').mockImplementation(stranger.serverStream.bind(stranger));
    const { missed, notices } = await follow(caller);
    expect([missed, notices.at(-1)]).toEqual([0, expect.stringContaining('has other keys')]);
  });

  it('the changes of another history are not added to those that the watch has sent', async () => {
    await expect(follow(asEtcd(other))).rejects.toThrow(RollbackError);
  });
});
