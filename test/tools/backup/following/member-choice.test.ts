/** While its own cluster is down, a follower must not go on with another one and look healthy. */

import { expect, it } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import type { Client } from '../../../../src/client/client.js';
import { GrpcCode, RpcError } from '../../../../src/protocol/proto/errors.js';
import {
  ResponseHeader,
  StatusResponse,
} from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { MemberChoice } from '../../../../src/tools/backup/following/member-choice.js';

const HEADERS: Record<string, { clusterId: bigint; memberId: bigint }> = {
  first: { clusterId: 1n, memberId: 1n },
  second: { clusterId: 1n, memberId: 2n },
  stray: { clusterId: 2n, memberId: 3n },
};

function clientOf(endpoint: string): Client {
  const header = ResponseHeader.create(HEADERS[endpoint]);
  const members = Object.values(HEADERS)
    .filter(({ clusterId }) => clusterId === header.clusterId)
    .map(({ memberId }) => ({ ID: memberId, clientURLs: [] }));
  return {
    kv: { range: async () => ({ header }) },
    cluster: { memberList: async () => ({ members }) },
    maintenance: {
      status: async () => StatusResponse.create({ header, leader: members[0]?.ID ?? 0n }),
    },
  } as unknown as Client;
}

/** Returns a function that chooses a member while only some answer. All have answered before. */
async function chooser(): Promise<(...answering: string[]) => Promise<string>> {
  const choice = new MemberChoice(() => {});
  const choose = (...answering: string[]) =>
    choice.next({
      endpoints: Object.keys(HEADERS),
      clock: nodeClock,
      callOptions: () => ({}),
      async connect(endpoint) {
        if (!answering.includes(endpoint)) throw new RpcError(GrpcCode.Unavailable, 'it is down');
        return clientOf(endpoint);
      },
    });
  expect(await choose('first', 'second', 'stray')).not.toBe('stray');
  return choose;
}

it('a member of another cluster is not chosen if it alone answers', async () => {
  const choose = await chooser();
  await expect(choose('stray')).rejects.toThrow('only stray answers');
});

it('a member of the own cluster is chosen if it alone answers', async () => {
  const choose = await chooser();
  expect(await choose('second')).toBe('second');
});

it('a member of another cluster is still known after it was down', async () => {
  const choose = await chooser();
  await expect(choose()).rejects.toThrow('it is down');
  await expect(choose('stray')).rejects.toThrow('only stray answers');
});
