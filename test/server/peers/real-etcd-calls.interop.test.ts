import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { etcdError } from '../../../src/protocol/proto/errors.js';
import { HttpPeerCalls } from '../../../src/server/peers/http-peer-calls.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { plainRequestOptions } from '../../support/peer-source.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';

const TIMEOUT_MILLIS = 5000;

const calls = new HttpPeerCalls({ clock: nodeClock, requestOptions: plainRequestOptions });
afterAll(() => calls.close());

describeReleases('requests to a real etcd', ALL_RELEASES, (release) => {
  let etcd: RealEtcd;
  let url: string;
  beforeAll(async () => {
    // Without this flag, 3.4 closes the connection instead of refusing a hash request.
    etcd = await startRealEtcd({ release, flags: ['--logger=zap'] });
    url = `http://127.0.0.1:${etcd.ports.peer}`;
  });
  afterAll(() => etcd?.stop());

  it('return its members and version', async () => {
    const { clusterId, members } = await calls.members([url], TIMEOUT_MILLIS);
    const listed = etcd.ctl(['member', 'list', '-w', 'json']).toString();
    expect(listed).toContain(`"cluster_id":${clusterId},`);
    expect(etcd.ctl(['member', 'list']).toString()).toContain(members[0]?.id.toString(16));
    expect(members).toMatchObject([
      { name: 'real', peerUrls: [url], clientUrls: [`http://${etcd.endpoint}`], isLearner: false },
    ]);
    // etcd is healthy before it has set the versions of its cluster and its storage.
    await expect
      .poll(() => calls.version([url], TIMEOUT_MILLIS))
      .toEqual({
        server: release.version,
        cluster: `3.${release.minor}.0`,
        storage: release.minor >= 6 ? `3.${release.minor}.0` : '',
      });
    expect(await calls.downgradeEnabled([url], TIMEOUT_MILLIS)).toBe(false);
  });

  it('return its hashes and refusals', async () => {
    for (const value of ['1', '2', '3']) etcd.ctl(['put', 'hashed', value]);
    const all = await calls.hashKeyValues([url], 0, TIMEOUT_MILLIS);
    expect(all.revision).toBeGreaterThan(3);
    expect(all.hash).toBeGreaterThan(0);
    expect(all.hashRevision).toBe(release.minor >= 6 ? all.revision : undefined);
    const [told] = JSON.parse(etcd.ctl(['endpoint', 'hashkv', '-w', 'json']).toString());
    expect(all.hash).toBe(told.HashKV.hash);
    etcd.ctl(['compaction', String(all.revision)]);
    await expect(calls.hashKeyValues([url], 2, TIMEOUT_MILLIS)).rejects.toEqual(
      etcdError('Compacted'),
    );
    await expect(calls.hashKeyValues([url], 100_000, TIMEOUT_MILLIS)).rejects.toEqual(
      etcdError('FutureRev'),
    );
  });

  it('renew its leases', async () => {
    const id = BigInt(
      `0x${/lease (\w+) granted/.exec(etcd.ctl(['lease', 'grant', '600']).toString())?.[1]}`,
    );
    etcd.ctl(['put', 'leased', 'x', `--lease=${id.toString(16)}`]);
    expect(await calls.renewLease([url], id, TIMEOUT_MILLIS)).toBe(600);
    const lease = await calls.leaseTimeToLive([url], id, true, TIMEOUT_MILLIS);
    expect(lease).toMatchObject({ id, grantedTtlSeconds: 600, keys: [Buffer.from('leased')] });
    expect(lease.ttlSeconds).toBeGreaterThan(590);
    await expect(calls.renewLease([url], 1n, TIMEOUT_MILLIS)).rejects.toEqual(
      etcdError('LeaseNotFound'),
    );
    await expect(calls.leaseTimeToLive([url], 1n, false, TIMEOUT_MILLIS)).rejects.toEqual(
      etcdError('LeaseNotFound'),
    );
  });

  it('report why it does not promote a member', async () => {
    const { members } = await calls.members([url], TIMEOUT_MILLIS);
    const id = members[0]?.id ?? 0n;
    await expect(calls.promote([url], id, undefined, TIMEOUT_MILLIS)).rejects.toEqual(
      etcdError('MemberNotLearner'),
    );
    // etcd 3.4 answers a change of members before Raft knows that it is applied. Until then, Raft
    // drops the next one without an answer. So each server gets only one.
    const other = await startRealEtcd({ release, flags: ['--logger=zap'] });
    onTestFinished(() => other.stop());
    const urls = [`http://127.0.0.1:${other.ports.peer}`];
    await expect(calls.promote(urls, 1n, undefined, TIMEOUT_MILLIS)).rejects.toEqual(
      etcdError('MemberNotFound'),
    );
  });
});
