import { expect, it } from 'vitest';
import { compare, operation } from '../../../src/client/transactions.js';
import { loggedRequestOf } from '../../../src/member/replay/outcomes/logged-request.js';
import { Replay } from '../../../src/member/replay/state/replay.js';
import { NamedRevisions } from '../../../src/tools/salvage/log-evidence/named-revisions.js';
import { dataOf } from '../replay/written-member.js';

/** The base has the key `old` at revision 2. */
async function after(requests: readonly string[]) {
  const replay = await Replay.open({ kept: new Set(), onRows: async () => {} });
  const entryOf = (request: string, index: number) => ({
    index,
    term: 2,
    type: 0 as const,
    data: dataOf(request.split(' '), index),
  });
  replay.apply(entryOf('put old x', 1));
  const named = new NamedRevisions(replay.store);
  for (const entry of requests.map((request, at) => entryOf(request, at + 2))) {
    named.take(entry.index, loggedRequestOf(entry));
    replay.apply(entry);
  }
  return named;
}

const odd = (count: number, first = 50) =>
  Array.from({ length: count }, (_, at) => `if ${first + at} a x`);

it('revisions that a key has had are not odd, nor are those of the base', async () => {
  const named = await after([
    'put a x',
    'if 3 a y',
    'if 3 a z',
    'if 2 a z',
    'was y a z',
    'grant 5',
  ]);
  expect([named.firstMismatch, named.hasDiverged, named.keys.size]).toEqual([undefined, false, 0]);
});

it.each([
  ['eight odd revisions', odd(8), false],
  ['the same ones again', [...odd(8), ...odd(8)], false],
  ['nine', odd(9), true],
  ['a true one in between', [...odd(8), 'put a y', 'if 4 a z', ...odd(8, 60)], false],
  ['a true one from before the first', [...odd(8), 'if 3 a z', ...odd(1, 60)], true],
  ['a true one after nine', [...odd(9), 'put a y', 'if 4 a z'], true],
])('%s', async (_, requests, hasDiverged) => {
  expect(await after(['put a x', ...requests])).toMatchObject({
    firstMismatch: { index: 3, revision: 3 },
    hasDiverged,
  });
});

it('keys are in doubt that depend on a key in doubt', async () => {
  const named = await after(['if 9 a x', 'if 0 sure x']);
  const request = {
    compare: [compare('a', 'version', '=', 0)],
    success: [
      operation.put({ key: Buffer.from('put') }),
      operation.range({ key: Buffer.from('read') }),
    ],
    failure: [operation.deleteRange({ key: Buffer.from('deleted') })],
  };
  named.take(4, { kind: 'txn', request } as never);
  expect([...named.keys]).toEqual(['a', 'put', 'deleted']);
});
