import { expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { logLines, startEtcdProcess } from '../support/etcd-process.js';
import { refusingEndpoint } from '../support/refusing-endpoint.js';
import { tempDir } from '../support/temp-dir.js';

/** Fields that every line has, and fields that differ from run to run. */
const LEFT_OUT = ['level', 'ts', 'caller', 'logger', 'cluster-id', 'local-member-id'];
/** Lines that a busy machine adds. */
const SLOW =
  /^(request stats|trace|slow fdatasync|apply request took too long|the member is waiting for its disk)/;
/** Lines of the start, which can come after the first request. */
const LATE = /^(set initial cluster version|enabled capabilities)/;

it('the log has a line for each administrative change, with the texts and fields of etcd', async () => {
  const server = await startEtcdProcess(await tempDir());
  const client = new Client({ endpoints: [server.endpoint] });
  const { auth, cluster, maintenance } = client;
  const learnerUrl = `http://${await refusingEndpoint()}`;
  try {
    await auth.roleAdd('reader');
    await auth.roleGrantPermission('reader', {
      permType: 0,
      key: Buffer.from('a'),
      rangeEnd: Buffer.from('b'),
    });
    await auth.userAdd({ name: 'ann', password: 'secret' });
    await auth.userGrantRole('ann', 'reader');
    await auth.userGrantRole('ann', 'reader');
    await auth.userChangePassword('ann', 'secret');
    await auth.userRevokeRole('ann', 'reader');
    await auth.userDelete('ann');
    await auth.roleDelete('reader');
    await maintenance.defragment();
    for await (const _part of maintenance.snapshot());
    await cluster.memberAdd({ peerURLs: [learnerUrl], isLearner: true });
  } finally {
    client.close();
    await server.kill('SIGTERM');
  }
  const { stderr } = await server.exit;
  const lines = logLines(stderr)
    .filter(({ msg }) => !SLOW.test(msg) && !LATE.test(msg))
    .map((line) =>
      Object.fromEntries(Object.entries(line).filter(([name]) => !LEFT_OUT.includes(name))),
    );
  const user = { 'user-name': 'ann' };
  const withRole = { ...user, 'user-roles': ['reader'] };
  const range = { key: 'a', 'range-end': 'b' };
  const size = { 'total-bytes': expect.any(Number), size: expect.any(String) };
  const expected = [
    { msg: 'created a role', 'role-name': 'reader' },
    {
      msg: 'granted/updated a permission to a user',
      'user-name': 'reader',
      'permission-name': 'READ',
      ...range,
    },
    { msg: 'added a user', ...user },
    { msg: 'granted a role to a user', ...withRole, 'added-role-name': 'reader' },
    { msg: 'ignored grant role request to a user', ...withRole, 'duplicate-role-name': 'reader' },
    { msg: 'changed a password of a user', ...withRole },
    {
      msg: 'revoked a role from a user',
      ...user,
      'old-user-roles': ['reader'],
      'new-user-roles': [],
      'revoked-role-name': 'reader',
    },
    { msg: 'deleted a user', ...user, 'user-roles': [] },
    { msg: 'deleted a role', 'role-name': 'reader' },
    { msg: 'starting defragment' },
    expect.objectContaining({ msg: 'defragmenting', 'current-db-size': expect.any(String) }),
    expect.objectContaining({ msg: 'finished defragmenting directory', took: expect.any(String) }),
    { msg: 'finished defragment' },
    expect.objectContaining({ msg: 'sending database snapshot to client', ...size }),
    expect.objectContaining({ msg: 'successfully sent database snapshot to client', ...size }),
    {
      msg: 'added member',
      'added-peer-id': expect.stringMatching(/^[0-9a-f]+$/),
      'added-peer-peer-urls': [learnerUrl],
      'added-peer-is-learner': true,
    },
  ];
  const first = lines.findIndex(({ msg }) => msg === 'created a role');
  expect(lines.slice(first, first + expected.length)).toEqual(expected);
  expect(lines.map(({ msg }) => msg)).toContainEqual(
    expect.stringMatching(/^raft\.node: ([0-9a-f]+) elected leader \1 at term 2$/),
  );
  expect(stderr).not.toContain('secret');
});
