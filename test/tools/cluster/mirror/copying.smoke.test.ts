import { describe, expect, it } from 'vitest';
import type { Client } from '../../../../src/client/client.js';
import { operation } from '../../../../src/client/transactions.js';
import { until } from '../../../support/until.js';
import { CHECKPOINT, linkTo, makeMirror, server, startMirror } from './scene.js';

const ONCE = [CHECKPOINT, '--once'];

function putMany(client: Client, count: number, value: string, prefix = 'a/') {
  const keys = Array.from({ length: count }, (_, index) => `${prefix}${index}`);
  return client.kv.txn({ success: keys.map((key) => operation.put({ key, value })) });
}

const revisionsOf = async (client: Client) =>
  new Set((await client.list('a/')).map(({ modRevision }) => modRevision));

describe('a mirror with a checkpoint', () => {
  it('writes it with the data, and resumes with the changes since', async () => {
    const [from, to] = [await server(), await server()];
    await from.change('a/1=1', 'a/2=2', 'a/3=3', 'other=1');
    expect(await makeMirror(from, to, ...ONCE)).toEqual({
      stdout: 'at revision 5 of the source: 3 written, 0 deleted\n',
      stderr: '',
      exitCode: 0,
    });
    expect(await revisionsOf(to.client)).toEqual(new Set([await to.revision()]));
    await from.change('a/1', 'a/2=x', 'a/2=y');
    expect(await makeMirror(from, to, ...ONCE, '-w=json')).toEqual({
      stdout: '{"progress":{"revision":8,"comparing":false,"written":1,"deleted":1}}\n',
      stderr: 'resuming after revision 5 of the source\n',
      exitCode: 0,
    });
    const [checkpoint, key] = [await to.client.get('mirror'), await to.client.get('a/2')];
    expect(checkpoint?.modRevision).toBe(key?.modRevision);
    expect(await to.contents('')).toEqual(['a/2=y', 'a/3=3', expect.stringContaining(':8,')]);
  });

  it('compares after a compaction, and deletes the keys of others only when asked', async () => {
    const [from, to] = [await server(), await server()];
    const flags = [...ONCE, '--dest-prefix=m'];
    await from.change('a/1=1', 'a/2=2', 'a/3=3');
    await to.change('outside=1');
    await makeMirror(from, to, ...flags);
    await from.change('a/2=x', 'a/4=4', 'a/1');
    await from.compact();
    await to.change('m5=own');
    const { stdout, stderr } = await makeMirror(from, to, ...flags);
    expect(stdout).toContain('2 written, 1 deleted');
    expect(stderr).toMatch(/has compacted.*\nkeys that only the destination has: 1/);
    expect((await makeMirror(from, to, ...flags, '--delete-extra')).stdout).toContain('1 deleted');
    const checkpoint = expect.stringMatching(/^mirror=/);
    expect(await to.contents('')).toEqual(['m2=x', 'm3=3', 'm4=4', checkpoint, 'outside=1']);
  });

  it('goes on after outages of both sides, in one of which the source was compacted', async () => {
    const [from, to] = [await server(), await server()];
    const [near, far] = [await linkTo(from), await linkTo(to)];
    const isEqual = async () => String(await to.contents()) === String(await from.contents());
    await from.change('a/1=1', 'a/2=2');
    const mirror = startMirror(near, far);
    await until('the keys are copied', isEqual);
    near.switchTo(undefined);
    await from.change('a/1', 'a/3=3');
    await from.compact();
    near.switchTo(from.endpoint);
    await until('both sides were compared', isEqual);
    // The destination applies a transaction, but its answer is lost.
    far.onChunk = () => 'cut';
    await from.change('a/4=4');
    await until('an answer is missed', () => String(mirror.notices).includes('the destination'));
    far.onChunk = () => 'pass';
    await from.change('a/5=5');
    await until('the last key is copied', isEqual);
    expect(await mirror.stop()).toBe('stopped');
    expect(mirror.notices).toContainEqual(expect.stringContaining('has compacted'));
  });
});

describe('a revision', () => {
  it('stays one transaction if it has as many operations as etcd allows', async () => {
    const [from, to] = [await server(), await server()];
    await makeMirror(from, to, ...ONCE);
    await putMany(from.client, 128, 'v');
    expect((await makeMirror(from, to, ...ONCE)).stderr).not.toContain('in parts');
    expect(await to.contents()).toHaveLength(128);
    expect((await revisionsOf(to.client)).size).toBe(1);
  });

  it.each([['--max-txn-ops=10'], ['--max-request-bytes=5000']])(
    'is written in parts to a destination with %s',
    async (limit) => {
      const [from, to] = [await server(), await server([limit])];
      await makeMirror(from, to, ...ONCE);
      await putMany(from.client, 100, 'v'.repeat(200));
      await putMany(from.client, 100, 'v', 'a/x');
      const { stderr, exitCode } = await makeMirror(from, to, ...ONCE);
      expect([exitCode, stderr]).toEqual([0, expect.stringContaining('100 changes of revision 2')]);
      expect(await to.contents()).toEqual(await from.contents());
      await from.client.kv.deleteRange({ key: 'a/', rangeEnd: 'a0' });
      expect((await makeMirror(from, to, ...ONCE)).stdout).toContain('200 deleted');
      expect(await to.contents()).toEqual([]);
    },
  );

  it('that was written only in part is written again after a restart', async () => {
    const [from, to] = [await server(), await server(['--max-request-bytes=5000'])];
    await makeMirror(from, to, ...ONCE);
    const put = (key: string, bytes: number) => operation.put({ key, value: Buffer.alloc(bytes) });
    await from.client.kv.txn({ success: [put('a/1', 1), put('a/2', 9000)] });
    expect(await makeMirror(from, to, ...ONCE)).toMatchObject({
      stderr: expect.stringContaining('"a/2" with its 9000 bytes is too large for the destination'),
      exitCode: 1,
    });
    const value = (await to.client.get('mirror'))?.value ?? '';
    expect(JSON.parse(String(value))).toMatchObject({ revision: 1, state: 'partial' });
    const larger = await server();
    await larger.client.put('mirror', value);
    await larger.client.put('a/1', Buffer.alloc(1));
    expect((await makeMirror(from, larger, ...ONCE)).stdout).toContain('2 written');
    expect(await larger.contents()).toEqual(await from.contents());
  });

  it('may delete a key and put it again', async () => {
    const [from, to] = [await server(), await server()];
    await from.change('a/1=old', 'a/2=old');
    await makeMirror(from, to, ...ONCE);
    const all = operation.deleteRange({ key: 'a/', rangeEnd: '\0' });
    await from.client.kv.txn({ success: [all, operation.put({ key: 'a/1', value: 'new' })] });
    expect((await makeMirror(from, to, ...ONCE)).exitCode).toBe(0);
    expect(await to.contents()).toEqual(['a/1=new']);
    // The checkpoint has counted the keys correctly.
    expect((await makeMirror(from, to, ...ONCE, '--delete-extra')).stderr).toMatch(
      /^resuming.*\n$/,
    );
  });
});

describe('--verify', () => {
  it('lists the keys that differ, although their number is the same', async () => {
    const [from, to] = [await server(), await server()];
    await from.client.lease.grant({ ID: 7n, TTL: 3600 });
    await from.change('a/1=1', 'a/2=2', 'a/3=3@7', 'a/4=4');
    await to.change('a/1=1', 'a/2=x', 'a/3=3', 'a/\x1b=5');
    expect(await makeMirror(from, to, '--verify', '--with-leases')).toEqual({
      stdout: `+ "a/\\x1b" is only in the destination
~ "a/2" has another value
~ "a/3" has another lease
- "a/4" is missing in the destination
compared with revision 5 of the source: 1 equal, 1 missing, 1 extra, 2 different
`,
      stderr: '',
      exitCode: 1,
    });
    const { stdout } = await makeMirror(from, to, '--verify', '--with-leases=false', '-w=json');
    expect(stdout).toContain('{"kind":"value","key":"YS8y"}\n');
    expect(stdout).toContain('"equal":2,"missing":1,"extra":1,"value":1,"lease":0}}');
    expect(await to.revision()).toBe(5);
    const repaired = await makeMirror(
      from,
      to,
      '--once',
      '--delete-extra',
      '--with-leases',
      '--verify',
    );
    expect(repaired).toMatchObject({ stdout: expect.stringContaining('4 equal'), exitCode: 0 });
  });

  it('passes a mirror that runs under load, but not one that has stopped', async () => {
    const [from, to] = [await server(), await server()];
    const flags = ['--verify', CHECKPOINT, '--with-leases'];
    expect((await makeMirror(from, to, ...flags)).exitCode).toBe(2);
    const mirror = startMirror(from, to);
    await until('it has begun', async () => (await to.client.get('mirror')) !== undefined);
    let isBusy = true;
    const load = (async () => {
      for (let index = 0; isBusy; index++) await from.change(`a/${index % 5}=${index}`);
    })();
    const busy = await makeMirror(from, to, ...flags);
    isBusy = false;
    await load;
    await from.change('other=1');
    expect([busy.exitCode, (await makeMirror(from, to, ...flags)).exitCode]).toEqual([0, 0]);
    await mirror.stop();
    await from.change('a/late=1');
    expect(await makeMirror(from, to, ...flags, '--command-timeout=2s')).toMatchObject({
      stdout: expect.stringContaining('- "a/late"'),
      exitCode: 1,
    });
  });
});
