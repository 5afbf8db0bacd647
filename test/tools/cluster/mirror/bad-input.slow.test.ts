import { describe, expect, it } from 'vitest';
import { AlarmAction, AlarmType, PermissionType } from '../../../../src/client/messages.js';
import { prefixRange } from '../../../../src/client/request-fields.js';
import { SERVICES } from '../../../../src/protocol/proto/services.js';
import { PATIENT_DIAL } from '../../../support/patience.js';
import { refusingEndpoint } from '../../../support/refusing-endpoint.js';
import { until } from '../../../support/until.js';
import { CHECKPOINT, linkTo, makeMirror, SAME_ID, server, startMirror } from './scene.js';

const ONCE = [CHECKPOINT, '--once'];

const failure = (text: string, exitCode = 1) => ({
  stdout: '',
  stderr: expect.stringContaining(text),
  exitCode,
});

describe('a source that was restored or replaced', () => {
  it.each([
    ['a lower revision', ['a/1=1'], SAME_ID, 'gone back from revision 4 to 2'],
    ['another id', ['a/1=1', 'a/2=2', 'x=1'], [], 'its id has changed'],
    ['another value', ['a/1=1', 'a/2=x', 'x=1', 'x=2'], SAME_ID, 'another history'],
    ['another later change', ['a/1=1', 'a/2=2', 'a/1', 'x=1'], SAME_ID, 'another history'],
  ])('is refused at the start if it has %s', async (_name, changes, flags, text) => {
    const [from, restored, to] = [await server(SAME_ID), await server(flags), await server()];
    await from.change('a/1=1', 'a/2=2', 'x=1');
    await restored.change(...changes);
    await makeMirror(from, to, ...ONCE);
    const before = await to.revision();
    expect(await makeMirror(restored, to, ...ONCE, '--delete-extra')).toEqual(failure(text));
    expect(await to.revision()).toBe(before);
    await to.change('mirror');
    await makeMirror(restored, to, ...ONCE, '--delete-extra');
    expect(await to.contents()).toEqual(await restored.contents());
  });

  it('ends a running mirror, even if its revisions are higher and compacted', async () => {
    const [from, restored, to] = [await server(SAME_ID), await server(SAME_ID), await server()];
    await from.change('a/1=1', 'a/1=2');
    await restored.change('a/1=1', 'x=1', 'x=2', 'x=3');
    await restored.compact();
    const link = await linkTo(from);
    const result = makeMirror(link, to, CHECKPOINT, '--delete-extra');
    await until('the key is copied', async () => (await to.contents()).length === 1);
    link.switchTo(restored.endpoint);
    expect(await result).toEqual(failure('delete the key "mirror" there'));
    expect(await to.contents()).toEqual(['a/1=2']);
  });
});

it('says which side cannot be reached', async () => {
  const etcd = await server();
  const dead = { endpoint: await refusingEndpoint() };
  const [source, destination] = await Promise.all([
    makeMirror(dead, etcd, '--once', '--command-timeout=3s'),
    makeMirror(etcd, dead, '--verify', '--command-timeout=3s'),
  ]);
  expect(source).toEqual(failure('Error: the source does not answer'));
  expect(source.stderr).toContain(`${dead.endpoint}: connection refused`);
  expect(destination).toEqual(failure('Error: the destination does not answer', 2));
});

it('needs permissions only for its keys, and says which side refuses', async () => {
  const [from, to] = [await server(), await server()];
  for (const ID of [7n, 8n]) await from.client.lease.grant({ ID, TTL: 3600 });
  await from.change('a/1=1@7', 'secret=1@7', 'secret2=1@8');
  for (const [{ client }, permType] of [
    [from, PermissionType.READ],
    [to, PermissionType.READWRITE],
  ] as const) {
    for (const name of ['root', 'user']) await client.auth.userAdd({ name, password: 'p' });
    await client.auth.userGrantRole('root', 'root');
    await client.auth.roleAdd('copy');
    const perm = { permType, ...prefixRange('a/') };
    await client.call(SERVICES.auth.roleGrantPermission, { name: 'copy', perm });
    await client.auth.userGrantRole('user', 'copy');
    await client.auth.enable();
  }
  const users = ['--user=user:p', '--dest-user=user:p', PATIENT_DIAL, '--with-leases'];
  const run = (...flags: string[]) => makeMirror(from, to, ...users, '--once', ...flags);
  const denied = 'refuses: etcdserver: permission denied';
  expect(await run('--prefix=secret')).toEqual(failure(`the source ${denied}`));
  expect(await run(CHECKPOINT)).toEqual(failure(`the destination ${denied}`));
  for (const written of [1, 0]) {
    expect(await run('--checkpoint=a/mirror', '--verify')).toMatchObject({
      stdout: expect.stringMatching(`${written} written.*\n.*1 equal`),
      exitCode: 0,
    });
  }
});

it('refuses to mirror a cluster onto itself, but not onto another with the same id', async () => {
  const [etcd, twin] = [await server(SAME_ID), await server(SAME_ID)];
  const alias = await linkTo(etcd);
  await etcd.change('a/1=1');
  for (const flags of [
    [],
    ['--dest-prefix=a/b/'],
    ['--no-dest-prefix', '--delete-extra'],
    ['--dest-prefix=b/', '--checkpoint=a/mirror'],
    ['--dest-prefix=b/', '--with-leases'],
  ]) {
    expect(await makeMirror(etcd, alias, '--once', ...flags)).toEqual(failure('the same cluster'));
  }
  expect(await makeMirror(etcd, alias, '--verify')).toEqual(failure('the same cluster', 2));
  expect([await etcd.revision(), (await etcd.client.lease.list()).leases]).toEqual([2, []]);
  expect((await makeMirror(etcd, alias, ...ONCE, '--dest-prefix=b/')).exitCode).toBe(0);
  expect((await makeMirror(etcd, twin, ...ONCE)).exitCode).toBe(0);
  expect([await etcd.contents('b/'), await twin.contents()]).toEqual([['b/1=1'], ['a/1=1']]);
});

describe('a checkpoint', () => {
  it('is taken over by a second mirror, which ends the first', async () => {
    const [from, to] = [await server(), await server()];
    await from.change('a/1=1');
    const first = makeMirror(from, to, CHECKPOINT, '--with-leases');
    await until('the key is copied', async () => (await to.contents()).length === 1);
    const second = startMirror(from, to);
    await until('it has taken over', () => second.notices.length > 0);
    await from.change('a/1=2');
    expect(await first).toEqual(failure('"mirror" was changed while this mirror was using it'));
    await until('the change is copied', async () => String(await to.contents()) === 'a/1=2');
    expect((await to.client.get('a/1'))?.version).toBe(2);
  });

  it('is refused if it is something else, belongs to another mirror or is in the way', async () => {
    const [from, to] = [await server(), await server()];
    await from.change('a/1=1');
    for (const value of ['precious', 'null', '{"mirror_checkpoint":2}']) {
      await to.client.put('mirror', value);
      expect(await makeMirror(from, to, ...ONCE)).toEqual(failure('is not a checkpoint'));
      expect(await to.contents('')).toEqual([`mirror=${value}`]);
    }
    await to.change('mirror');
    await makeMirror(from, to, ...ONCE);
    for (const flag of ['--prefix=b/', '--dest-prefix=b/', '--with-leases=false']) {
      expect(await makeMirror(from, to, ...ONCE, flag)).toEqual(
        failure('belongs to a mirror from the prefix "a/" to "a/", with leases'),
      );
    }
    expect(await makeMirror(from, to, '--once', '--dest-prefix=b/', '--checkpoint=b/1')).toEqual(
      failure('would replace the checkpoint'),
    );
  });
});

it('ends at a full destination, and resumes when there is room', async () => {
  const [from, to] = [await server(), await server()];
  await from.change('a/1=1');
  const result = makeMirror(from, to, CHECKPOINT);
  await until('the key is copied', async () => (await to.contents()).length === 1);
  const memberID = (await to.client.maintenance.status()).header?.memberId ?? 0n;
  const alarm = (action: AlarmAction) =>
    to.client.call(SERVICES.maintenance.alarm, { action, memberID, alarm: AlarmType.NOSPACE });
  await alarm(AlarmAction.ACTIVATE);
  await from.change('a/2=2');
  expect(await result).toEqual(
    failure('the destination refuses: etcdserver: mvcc: database space'),
  );
  await alarm(AlarmAction.DEACTIVATE);
  expect((await makeMirror(from, to, ...ONCE)).stdout).toContain('1 written');
  expect(await to.contents()).toEqual(['a/1=1', 'a/2=2']);
});

it('refuses flags that make no sense', async () => {
  const etcd = await server();
  for (const [text = '', ...flags] of [
    ['--rev cannot be used with', '--once', '--rev=5'],
    ['--checkpoint must not be empty', '--checkpoint='],
    ['--prefix must not be empty', '--delete-extra', '--prefix='],
    ['--dest-prefix must not be empty', '--delete-extra', '--dest-prefix='],
  ]) {
    expect(await makeMirror(etcd, etcd, ...flags)).toEqual(failure(text, 128));
  }
});
