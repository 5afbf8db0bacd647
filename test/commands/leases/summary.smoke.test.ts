import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect, it, vi } from 'vitest';
import { summaryText } from '../../../src/cli/read/lease-summary.js';
import { etcdError } from '../../../src/protocol/proto/errors.js';
import { startEtcd } from '../../../src/testing.js';
import { liveState } from '../../../src/tools/read/cluster-state/cluster-state.js';
import { summaryOf } from '../../../src/tools/read/leases/lease-groups.js';
import { surveyCluster } from '../../../src/tools/read/leases/lease-survey.js';
import { summarizeLeases } from '../../../src/tools/read/leases/summarize-leases.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { clientOf, started } from '../../testing/support.js';
import { etcdkit } from '../stored-state/support.js';

it('an audit log names who granted a lease, also if it is compressed or cut off', async () => {
  const root = await tempDir();
  const [log, old] = [join(root, 'audit.log'), join(root, 'audit.log.1.gz')];
  const etcd = await started(startEtcd({ flags: [`--audit-log=${log}`] }));
  const line = `lease list --summary --endpoints=${etcd.endpoint}`;
  expect(await etcdkit(line)).toEqual({
    stdout: 'There are no leases.\n',
    stderr: '',
    exitCode: 0,
  });
  const client = clientOf(etcd);
  await client.lease.grant({ ID: -5n, TTL: 600 });
  await until('it is logged', () => readFileSync(log, 'utf8').includes('granted_lease'));
  writeFileSync(old, gzipSync(`${readFileSync(log)}{"method":"Lease/LeaseGrant","gran`));
  const { ID } = await client.lease.grant({ TTL: 60 });
  await client.put('/locks/\x1b[2J/a', '', { lease: ID });

  expect(JSON.parse((await etcdkit(`${line} --audit-log=${old} -w=json`)).stdout)).toMatchObject({
    leases: 2,
    without_keys: 1,
    sampled: null,
    groups: [
      { keys: 1, min_ttl: 60, granted_by: null },
      { keys: 0, min_ttl: 600, granted_by: '127.0.0.1' },
    ],
  });
  const { stdout } = await etcdkit(`${line} --audit-log=${old}`);
  expect(stdout).toMatch(/1m +1 +\(unknown\) +"\/locks\/\\x1b\[2J\/"/);

  writeFileSync(old, '{"level":"info","msg":"ready to serve client requests"}\n');
  expect(await etcdkit(`${line} --audit-log=${old}`)).toMatchObject({
    stdout: '',
    stderr: expect.stringContaining('is no audit log'),
    exitCode: 3,
  });
  expect((await etcdkit(`lease list --audit-log=${old}`)).exitCode).toBe(128);
});

it('a sample says that it is one, and leaves out the leases that have ended', async () => {
  const client = clientOf(await started(startEtcd()));
  const ids: bigint[] = [];
  while (ids.length < 40) ids.push((await client.lease.grant({ TTL: 600 })).ID);
  const survey = (leases: number) =>
    surveyCluster(client, ids, { leases, millis: Infinity }, () => ({}));
  expect(summaryText(summaryOf(await survey(10)))).toMatch(
    /^40 leases; about 40 .* random sample of 10\./,
  );
  await client.lease.revoke(ids[0] as bigint);
  expect(summaryText(summaryOf(await survey(40)))).toMatch(
    /^39 leases; 39 of them have no key\.\n/,
  );
});

it('each question has a deadline, since etcd without a leader would never answer', async () => {
  const client = clientOf(await started(startEtcd()));
  await client.lease.grant({ TTL: 600 });
  const asked = vi.spyOn(client.lease, 'timeToLive');
  await liveState(client, {}).leaseSurvey();
  expect(asked.mock.calls).toMatchObject([[{}, { deadlineMillis: expect.any(Number) }]]);
});

it('a lease whose keys are refused counts as used, and makes the summary incomplete', async () => {
  const client = clientOf(await started(startEtcd()));
  await client.lease.grant({ TTL: 600 });
  // As in etcd 3.5.9, which lists the leases for anybody.
  vi.spyOn(client.lease, 'timeToLive').mockRejectedValueOnce(etcdError('PermissionDenied'));
  expect(await summarizeLeases(liveState(client, {}), [])).toMatchObject({
    summary: { leases: 1, withoutKeys: 0 },
    shortfalls: [{ kind: 'unread' }],
  });
});

it.each([
  [1, /^1 lease has keys that/],
  [1.2, /^about 1 lease has keys that/],
  [2500.4, /^about 2,500 leases have keys that/],
])('refused leases that stand for %d each are told as %s', async (weight, text) => {
  const leases = [{ id: 1n, ttlSeconds: 600, keys: 1, directory: '' }];
  const leaseSurvey = async () => ({ leases, weight, unread: 1 });
  const { shortfalls } = await summarizeLeases({ leaseSurvey }, []);
  expect(shortfalls).toEqual([{ kind: 'unread', text: expect.stringMatching(text) }]);
});

it('files count the keys that a lease has now, and say that nobody had logged in', async () => {
  const etcd = await started(startEtcd({ storage: 'disk' }));
  const client = clientOf(etcd);
  const grant = async () => (await client.lease.grant({ TTL: 600 })).ID;
  for (let round = 0; round < 3; round++) await client.put('/app/me', '', { lease: await grant() });
  await client.put('/app/deleted', '', { lease: await grant() });
  await client.delete('/app/deleted');
  const { stdout } = await etcdkit(`lease list --summary --endpoints=${etcd.endpoint}`);
  expect(stdout).toContain('4 leases; 3 of them have no key.');
  const snapshot = join(await tempDir(), 'snapshot.db');
  await etcdkit(`snapshot save ${snapshot} --endpoints=${etcd.endpoint}`);
  expect((await etcdkit(`lease list --summary --from=${snapshot}`)).stdout).toBe(stdout);
  await etcd.kill();
  expect(await etcdkit(`lease list --summary --from=${etcd.dataDirectory}`)).toMatchObject({
    stdout,
    stderr: expect.stringContaining('without a login'),
  });
});
