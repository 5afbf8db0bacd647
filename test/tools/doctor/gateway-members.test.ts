import { expect, it } from 'vitest';
import { membersInJson } from '../../../src/tools/doctor/collect/status-from-metrics.js';

it('reads the members of a gateway, with all 64 bits of their ids', () => {
  const member = { ID: '10276657743932975437', name: 'a', peerURLs: ['http://a:2380'] };
  expect(membersInJson(JSON.stringify({ members: [member] }))).toEqual([
    {
      id: '8e9e05c52164694d',
      name: 'a',
      peerUrls: ['http://a:2380'],
      clientUrls: [],
      isLearner: false,
    },
  ]);
});

it.each(['', '<html>Log in</html>', 'null', '{}', '{"members":[{"name":"proxy"}]}'])(
  'finds no members in the answer %j',
  (body) => expect(membersInJson(body)).toBeUndefined(),
);
