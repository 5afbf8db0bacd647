import { expect, it } from 'vitest';
import { until } from '../../../support/until.js';
import { CHECKPOINT, linkTo, makeMirror, server, startMirror } from './scene.js';

const ONCE = [CHECKPOINT, '--once', '--with-leases'];

type Server = Awaited<ReturnType<typeof server>>;

async function leasesOf({ client }: Server): Promise<bigint[]> {
  return (await client.lease.list()).leases.map(({ ID }) => ID).sort();
}

it('leaves leases out if it is told to', async () => {
  const [from, to] = [await server(), await server()];
  await from.client.lease.grant({ ID: 7n, TTL: 3600 });
  await from.change('a/1=1@7');
  expect((await makeMirror(from, to, '--once', '--with-leases=false')).exitCode).toBe(0);
  expect([await to.contents(), await leasesOf(to)]).toEqual([['a/1=1'], []]);
});

it('copies the leases of the keys, which expire in the destination after the mirror has ended', async () => {
  const [from, to] = [await server(), await server()];
  for (const ID of [7n, 8n]) await from.client.lease.grant({ ID, TTL: 100 });
  await from.change('a/1=1@7', 'a/2=2', 'other=1@8');
  expect((await makeMirror(from, to, ...ONCE)).exitCode).toBe(0);
  expect([await to.contents(), await leasesOf(to)]).toEqual([['a/1=1@7', 'a/2=2'], [7n]]);
  expect((await to.client.lease.timeToLive({ ID: 7n })).grantedTTL).toBe(100);
  await to.etcd.clock.advance('100s');
  await until('the key has expired', async () => String(await to.contents()) === 'a/2=2');

  const { stdout, stderr } = await makeMirror(from, to, ...ONCE);
  expect(stderr).toBe(
    'resuming after revision 4 of the source\nkeys written again after their lease had expired: 1\n',
  );
  expect(stdout).toContain('1 written');
  expect(await to.contents()).toEqual(await from.contents());
});

it('passes over a lease that has ended before the mirror sees its keys', async () => {
  const [from, to] = [await server(), await server()];
  await makeMirror(from, to, ...ONCE);
  await from.client.lease.grant({ ID: 7n, TTL: 3600 });
  await from.change('a/1=1@7', 'a/2=2@7', 'a/2=kept');
  await from.client.lease.revoke(7n);
  expect((await makeMirror(from, to, ...ONCE, '--max-txn-ops=1')).exitCode).toBe(0);
  expect([await to.contents(), await leasesOf(to)]).toEqual([['a/2=kept'], []]);
});

it('revokes no lease that has keys of others, or that came with an extra key', async () => {
  const [from, to] = [await server(), await server()];
  await from.client.lease.grant({ ID: 7n, TTL: 3600 });
  await from.change('a/1=1@7');
  await to.client.lease.grant({ ID: 8n, TTL: 3600 });
  await to.change('a/extra=1@8');
  await makeMirror(from, to, ...ONCE, '--delete-extra');
  await to.change('theirs=1@7');
  await from.client.lease.revoke(7n);
  expect((await makeMirror(from, to, ...ONCE)).exitCode).toBe(0);
  expect([await to.contents(), await to.contents('theirs')]).toEqual([[], ['theirs=1@7']]);
  expect(await leasesOf(to)).toEqual([7n, 8n]);
});

it('renews a lease while the source confirms it, and follows its end', async () => {
  const [from, to] = [await server(), await server()];
  const link = await linkTo(from);
  const has = (contents: string) => async () => String(await to.contents()) === contents;
  await from.client.lease.grant({ ID: 7n, TTL: 3 });
  const renewals = from.client.lease.keepAlive(7n);
  await from.client.lease.grant({ ID: 8n, TTL: 3600 });
  await from.change('a/1=1@7', 'a/2=2@8');
  const mirror = startMirror(link, to);
  await until('the keys are copied', has('a/1=1@7,a/2=2@8'));
  const left = async () => (await to.client.lease.timeToLive({ ID: 7n })).TTL;
  await until('time has passed', async () => (await left()) < 2);
  await until('the lease is renewed', async () => (await left()) === 2);

  link.switchTo(undefined);
  await until('the lease has expired without its source', has('a/2=2@8'));
  link.switchTo(from.endpoint);
  await until('the key is back', has('a/1=1@7,a/2=2@8'));

  await to.client.lease.revoke(8n);
  await from.change('a/3=3@8');
  await until('a write has found the loss', has('a/1=1@7,a/2=2@8,a/3=3@8'));

  await renewals.return?.();
  await from.client.lease.revoke(8n);
  await until('both leases have ended', async () => (await leasesOf(to)).length === 0);
  expect(await to.contents()).toEqual([]);
  expect(await mirror.stop()).toBe('stopped');
});
