import { expect, it, onTestFinished } from 'vitest';
import { PutRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { newDisks, startMember } from './in-memory-member.js';
import { memberDestination, memberInspection } from './member-inspection.js';

it('memberInspection returns only the changes of the requested revisions', async () => {
  const { member } = await startMember(newDisks());
  onTestFinished(() => member.stop());
  const destination = memberDestination(member);
  for (const key of ['a', 'b', 'c', 'd']) {
    await destination.put(PutRequest.create({ key: Buffer.from(key) }));
  }
  const changes = await memberInspection(member).changes(3, 4);
  expect([...changes].map(([revision, events]) => [revision, events[0]?.key])).toEqual([
    [3, 'b'],
    [4, 'c'],
  ]);
});
