import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Client } from '../../../src/client/client.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { change, clientOf, contentsOf, makeMirror } from '../../tools/cluster/mirror/scene.js';

async function compact({ kv }: Client): Promise<void> {
  // Only the revisions before that of a compaction are gone.
  await kv.put({ key: 'elsewhere', value: '' });
  const { header } = await kv.put({ key: 'elsewhere', value: '' });
  await kv.compact({ revision: header?.revision ?? 0 });
}

describe.skipIf(!hasRealEtcd)('make-mirror --checkpoint', () => {
  let from: RealEtcd;
  let to: RealEtcd;
  beforeAll(async () => {
    [from, to] = await Promise.all([startRealEtcd(), startRealEtcd()]);
  });
  afterAll(() => Promise.all([from.stop(), to.stop()]));

  async function scene() {
    const [source, destination] = [clientOf(from), clientOf(to)];
    for (const { kv } of [source, destination]) await kv.deleteRange({ key: 'a', rangeEnd: 'z' });
    const mirror = (...flags: string[]) =>
      makeMirror(from, to, '--checkpoint=mirror', '--once', ...flags);
    return { source, destination, mirror, copy: () => contentsOf(destination) };
  }

  it("deletes a key whose deletion is compacted, and keeps the destination's own", async () => {
    const { source, destination, mirror, copy } = await scene();
    await change(destination, 'a/older=own');
    await change(source, 'a/revoked=1', 'a/valid=1');
    await mirror();
    await change(destination, 'a/newer=own');
    await change(source, 'a/revoked');
    await compact(source);
    expect((await mirror()).exitCode).toBe(0);
    expect(await copy()).toEqual(['a/newer=own', 'a/older=own', 'a/valid=1']);
  });

  it.each([
    ['--delete-extra', ['a/new=1']],
    ['deleting the checkpoint', ['a/new=1', 'a/own=1']],
  ])('fails at each run if a key may be either, until %s decides', async (decision, left) => {
    const { source, destination, mirror, copy } = await scene();
    await change(destination, 'a/own=1');
    await change(source, 'a/revoked=1');
    await mirror();
    await change(source, 'a/revoked', 'a/new=1');
    await Promise.all([compact(source), compact(destination)]);
    for (let run = 0; run < 2; run++) {
      expect(await mirror()).toMatchObject({
        exitCode: 7,
        stderr: expect.stringContaining('"a/revoked"'),
      });
    }
    expect(await copy()).toEqual(['a/own=1', 'a/revoked=1']);
    const isFlag = decision.startsWith('--');
    if (!isFlag) await change(destination, 'a/revoked', 'mirror');
    expect((await mirror(...(isFlag ? [decision] : []))).exitCode).toBe(0);
    expect(await copy()).toEqual(left);
  });

  it('goes on beside keys of the destination if the source has deleted none for good', async () => {
    const { source, destination, mirror, copy } = await scene();
    await change(source, 'a/changed=1', 'a/again=1');
    await mirror();
    await change(destination, 'a/own=1');
    await change(source, 'a/changed=2', 'a/again', 'a/again=2');
    await Promise.all([compact(source), compact(destination)]);
    expect((await mirror()).exitCode).toBe(0);
    expect(await copy()).toEqual(['a/again=2', 'a/changed=2', 'a/own=1']);
  });

  it('copies leases, also onto the keys of a mirror that has dropped them so far', async () => {
    const { source, destination, mirror, copy } = await scene();
    await source.lease.grant({ ID: 7n, TTL: 600 });
    await change(source, 'a/leased=1@7');
    await change(destination, 'a/own=1');
    await mirror('--with-leases=false');
    expect(await copy()).toEqual(['a/leased=1', 'a/own=1']);
    await compact(destination);
    expect((await mirror()).exitCode).toBe(0);
    expect(await copy()).toEqual(['a/leased=1@7', 'a/own=1']);
    expect((await destination.lease.timeToLive({ ID: 7n })).grantedTTL).toBe(600);
  });

  it('copies within one cluster, but a leased key only if its lease may be dropped', async () => {
    const { source } = await scene();
    const mirror = (...flags: string[]) =>
      makeMirror(from, from, '--checkpoint=mirror', '--once', '--dest-prefix=b/', ...flags);
    await change(source, 'a/plain=1');
    expect((await mirror()).exitCode).toBe(0);
    await source.lease.grant({ ID: 8n, TTL: 600 });
    await change(source, 'a/leased=1@8');
    expect(await mirror()).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('--with-leases=false'),
    });
    expect((await mirror('--with-leases=false')).exitCode).toBe(0);
    expect(await contentsOf(source, 'b/')).toEqual(['b/leased=1', 'b/plain=1']);
  });
});
