import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { binaryPath } from '../support/binary.js';
import { describeReleases } from '../support/describe-releases.js';
import { freePort } from '../support/loopback.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../support/real-etcd.js';

const POLL_MILLIS = 500;
const OURS: readonly [string, ...string[]] = [process.execPath, binaryPath('etcd')];

const running: RealEtcd[] = [];
afterEach(async () => {
  for (const etcd of running.splice(0).reverse()) await etcd.stop();
});

/**
 * Retries while the cluster is unhealthy: members must have been connected for some time before
 * another member can be added.
 */
async function untilHealthy(attempt: () => Buffer): Promise<string> {
  const end = performance.now() + PATIENCE_MILLIS;
  for (;;) {
    try {
      return attempt().toString();
    } catch (error) {
      if (!String(error).includes('unhealthy cluster') || performance.now() > end) throw error;
    }
    await sleep(POLL_MILLIS);
  }
}

/**
 * Adds a member to a cluster and starts it. The member's flags override the flags that
 * `startRealEtcd` sets, because the last value of a flag counts.
 */
async function join(
  first: RealEtcd,
  name: string,
  program?: readonly [string, ...string[]],
): Promise<RealEtcd> {
  const ports = { client: await freePort(), peer: await freePort() };
  const url = `http://127.0.0.1:${ports.peer}`;
  const added = await untilHealthy(() => first.ctl(['member', 'add', name, `--peer-urls=${url}`]));
  const initial = /ETCD_INITIAL_CLUSTER="(.*)"/.exec(added)?.[1] ?? '';
  const joined = await startRealEtcd({
    ports,
    flags: [`--name=${name}`, `--initial-cluster=${initial}`, '--initial-cluster-state=existing'],
    ...(program === undefined ? {} : { program }),
  });
  running.push(joined);
  return joined;
}

describe.skipIf(!hasRealEtcd)('an etcdkit member', () => {
  it('joins a real etcd and serves the same data', async () => {
    const real = await startRealEtcd();
    running.push(real);
    real.ctl(['put', 'before', 'real']);
    const ours = await join(real, 'ours', OURS);
    expect(ours.ctl(['get', 'before', '--print-value-only']).toString()).toBe('real\n');
    ours.ctl(['put', 'after', 'ours']);
    expect(real.ctl(['get', 'after', '--print-value-only']).toString()).toBe('ours\n');
    const lease = /lease (\w+) granted/.exec(ours.ctl(['lease', 'grant', '600']).toString())?.[1];
    // The real etcd is the leader, so this request is forwarded.
    expect(ours.ctl(['lease', 'keep-alive', '--once', lease ?? '']).toString()).toContain(
      'keepalived with TTL(600)',
    );
    expect(ours.ctl(['lease', 'timetolive', lease ?? '']).toString()).toMatch(
      /granted with TTL\(600s\), remaining\(5\d\ds\)/,
    );
    const members = real.ctl(['member', 'list']).toString().trim().split('\n').sort();
    expect(members).toHaveLength(2);
    expect(ours.ctl(['member', 'list']).toString().trim().split('\n').sort()).toEqual(members);
    expect(members.join()).toContain(`, started, ours, http://127.0.0.1:${ours.ports.peer}`);
  });
});

describe.skipIf(!hasRealEtcd)('etcdkit members', () => {
  it('join each other one by one', async () => {
    const first = await startRealEtcd({ program: OURS });
    running.push(first);
    first.ctl(['put', 'key', 'value']);
    await join(first, 'second', OURS);
    const third = await join(first, 'third', OURS);
    expect(third.ctl(['get', 'key', '--print-value-only']).toString()).toBe('value\n');
    expect(
      third
        .ctl(['member', 'list'])
        .toString()
        .match(/, started, /g),
    ).toHaveLength(3);
  });
});

describeReleases('etcdkit members', [6, 5, 4], ({ etcd }) => {
  it("refuse an older member, which can't serve their cluster version", async () => {
    const first = await startRealEtcd({ program: OURS });
    running.push(first);
    await expect(join(first, 'old', [etcd, '--logger=zap'])).rejects.toThrow(
      'incompatible with current running cluster',
    );
  });
});
