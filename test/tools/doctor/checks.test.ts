import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { CertificateFacts } from '../../../src/protocol/tls/certificate-facts.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { positionsConflict } from '../../../src/tools/doctor/key-comparison.js';
import { reportJson, reportText } from '../../../src/tools/doctor/report.js';
import { chainAuthorities } from '../../../src/tools/doctor/rules/certificates.js';
import { conclude } from '../../../src/tools/doctor/rules/conclude.js';
import { SEED } from '../../support/scale.js';
import { cluster, member, type ServerOptions, server, silentServer } from './facts.js';

const FSYNCS = {
  etcd_disk_wal_fsync_duration_seconds_count: 1000,
  etcd_disk_wal_fsync_duration_seconds_sum: 4,
};
const hash = (number: number, more = {}) => {
  return { memberId: `a${number}`, hash: 7, revision: 81_302, compactRevision: 900, ...more };
};
const at = (revision: number, minIndex = 50, maxIndex = minIndex) => {
  return { more: { position: { revision, minIndex, maxIndex } } };
};

/** A healthy cluster, except for the options of each server. */
function three(options: readonly ServerOptions[] = [], more: Partial<Facts> = {}): Facts {
  const servers = [1, 2, 3].map((number) => {
    const own = options[number - 1] ?? {};
    return server(number, { first: FSYNCS, ...own, more: { readMillis: 2, ...own.more } });
  });
  return cluster(servers, { hashes: [hash(1), hash(2), hash(3)], ...more });
}

function checkOf(name: string, facts: Facts): string {
  const check = conclude(facts).checks.find((each) => each.name === name);
  return `${check?.state}: ${check?.detail}`;
}

function textOf(facts: Facts): string {
  const { verdicts, checks } = conclude(facts);
  return reportText(facts, verdicts, undefined, { checks });
}

it('a healthy cluster shows the evidence of each check', () => {
  expect(textOf(three())).toBe(`No problem found: 3 members, version 3.7.1, database 20 MB.
  ok           quorum        3 of 3 members, led by m1
  ok           data          equal hashes at revision 81,302
  ok           latency       reads 2.0 ms, WAL fsyncs 4.0 ms
  ok           space         1% of the quota, no alarm
  n/a          certificates  the members use no TLS
`);
});

it('a check that was not made is in the first line, and is no sign of health', () => {
  const large = { status: { usedBytes: 510e6, databaseBytes: 510e6 } };
  const hashProblem = 'the hashes of a large database need --compare-hashes';
  const facts = three([large, large, large], { hashes: undefined, hashProblem });
  expect(textOf(facts)).toMatch(/^No problem found: .* Not checked: data\.\n.*--compare-hashes/s);
  expect(JSON.parse(reportJson(facts, conclude(facts)))).toMatchObject({
    healthy: false,
    checks: { 1: { name: 'data', state: 'not-checked' } },
  });
});

it('a failed check is never below "No problem found"', () => {
  const checks = [{ name: 'space', state: 'failed', detail: 'an alarm is active' }] as const;
  expect(reportText(three(), [], undefined, { checks })).toMatch(/^Checks:\n +failed +space/);
});

it('a cluster that lacks one member has a quorum, and is not healthy', () => {
  const { servers } = three();
  const facts = cluster([...servers.slice(0, 2), silentServer(3)], { hashes: [hash(1), hash(2)] });
  expect(conclude(facts).isHealthy).toBe(false);
  expect(checkOf('quorum', facts)).toBe('ok: 2 of 3 members, led by m1');
  for (const name of ['data', 'latency', 'space'])
    expect(checkOf(name, facts)).toMatch(/^not-checked: .*m3/);
});

it('a member that is cut off does not count for the quorum', () => {
  const facts = three([{}, {}, { status: { leaderId: '' }, more: { readMillis: undefined } }]);
  expect(checkOf('quorum', facts)).toBe('ok: 2 of 3 members, led by m1');
});

it('latency is not ok beside a few slow fsyncs', () => {
  const first = {
    etcd_disk_wal_fsync_duration_seconds_count: 15,
    etcd_disk_wal_fsync_duration_seconds_sum: 3.3,
  };
  expect(checkOf('latency', three([{ first }]))).toMatch(/^not-checked: .*220 ms/);
});

it('members that advertise one load balancer are not taken for copies', () => {
  const members = [1, 2, 3].map((each) => member(each, { clientUrls: ['http://10.0.0.9:2379'] }));
  const facts = cluster([server(1, { more: { endpoint: '10.0.0.9:2379' } })], { members });
  expect(conclude(facts).verdicts.map(({ id }) => id)).not.toContain('data-copied');
});

describe('the data of the members', () => {
  it('is replaced after an alarm only if another voter has a copy', () => {
    const alarmed = { status: { alarms: [{ memberId: 'a1', kind: 'CORRUPT' as const }] } };
    const alone = cluster([server(1, alarmed)], { members: [member(1)] });
    expect(checkOf('data', alone)).toMatch(/^failed/);
    expect(textOf(alone)).not.toContain('member remove');
    expect(textOf(three([alarmed], { hashes: undefined }))).toContain('member remove a1');
  });

  it('stays in doubt on a member that the alarm names, until its own hash is equal', () => {
    const alarmed = { status: { alarms: [{ memberId: 'a3', kind: 'CORRUPT' as const }] } };
    expect(checkOf('data', three([alarmed], { hashes: [hash(1), hash(2)] }))).toMatch(/ on m3$/);
    expect(textOf(three([alarmed]))).not.toContain('member remove');
  });

  it('is not known to be right on two of five voters', () => {
    const hashes = [hash(1), hash(2), hash(3, { hash: 8 })];
    const members = [1, 2, 3, 4, 5].map((each) => member(each));
    expect(textOf(three([], { hashes, members }))).toContain('not confirmed: which side is right');
    expect(textOf(three([], { hashes }))).not.toContain('not confirmed');
  });

  it('differs if they have other revisions at one index, even without hashes', () => {
    const facts = three([at(1000), at(1000), at(1001)], { hashes: undefined });
    expect(checkOf('data', facts)).toMatch(/^failed: .* on m3$/);
    expect(checkOf('data', three([at(1000), at(1000), at(1001, 51)]))).toMatch(/^ok/);
  });

  it('is not called equal beside a member with another compact revision', () => {
    const other = hash(1, { compactRevision: 5, hash: 9 });
    expect(checkOf('data', three([], { hashes: [other, hash(2), hash(3)] }))).toMatch(
      /^not-checked: .*m1 5 to 81,302, m2 900 to/,
    );
    const facts = three([], { hashes: [other, hash(2), hash(3, { hash: 8 })] });
    expect(checkOf('data', facts)).toMatch(/^failed/);
    expect(textOf(facts)).toContain('not confirmed: which side is right');
  });

  it('never differs by positions that one log can explain', async () => {
    const reading = fc.array(fc.nat(60), { minLength: 3, maxLength: 3 });
    const property = fc.property(
      fc.array(fc.boolean()),
      reading,
      reading,
      (writes, ...readings) => {
        const positionOf = (indexes: number[]) => {
          const [minIndex = 0, index, maxIndex = 0] = indexes.toSorted((a, b) => a - b);
          return { minIndex, maxIndex, revision: writes.slice(0, index).filter(Boolean).length };
        };
        return !positionsConflict(positionOf(readings[0]), positionOf(readings[1]));
      },
    );
    await fc.assert(property, { seed: SEED, numRuns: 1000 });
  });
});

describe('a member whose every answer takes 700 ms', () => {
  const probes = { localMillis: [700, 701, 702], linearizableMillis: [700, 701, 702, 703] };
  const withSlow = (count: number) =>
    three([
      {
        first: { ...FSYNCS, etcd_server_slow_apply_total: 0 },
        last: { etcd_server_slow_apply_total: count },
        more: { readMillis: 700, probes },
      },
    ]);

  it('is slow if it counts slow requests itself', () => {
    expect(checkOf('latency', withSlow(19))).toMatch(/^failed/);
  });

  it('may otherwise be far away', () => {
    expect(conclude(withSlow(0)).isHealthy).toBe(true);
    expect(checkOf('latency', withSlow(0))).toMatch(/^not-checked: reads take 701 ms/);
  });
});

describe('certificates', () => {
  const certificate = (daysLeft: number): CertificateFacts => ({
    daysLeft,
    fingerprint: `${daysLeft}`,
    subject: 'CN=a',
    issuer: 'CN=b',
    notAfter: new Date(Date.UTC(2030, 0, daysLeft)).toISOString(),
    notBefore: '2020-01-01',
    alternativeNames: [],
    key: 'P-256',
    serial: '1',
    isAuthority: false,
  });
  const url = 'https://10.0.0.1:2380';
  const withTls = (client?: number, peer?: number) =>
    cluster([server(1, { more: { certificate: client ? certificate(client) : undefined } })], {
      members: [member(1, { peerUrls: [url], clientUrls: ['https://10.0.0.1:2379'] })],
      peers: peer ? [{ endpoint: url, certificate: certificate(peer) }] : [],
      ports: peer ? [{ url, role: 'peer', state: 'open', certificate: certificate(peer) }] : [],
    });

  it.each([
    [300, 200, 'ok: valid for another 200 days'],
    [300, undefined, 'not-checked: none could be read at the peer port of m1'],
    [undefined, 200, 'not-checked: none could be read at the client port of m1'],
    [undefined, 3, 'failed: The certificate of https://10.0.0.1:2380 expires in 3 days'],
  ])('of %s and %s days: %s', (client, peer, outcome) => {
    expect(checkOf('certificates', withTls(client, peer))).toBe(outcome);
  });

  it.each([
    [[3], "failed: The authority of the members' certificates expires in 3 days"],
    [[40], 'ok: valid for another 40 days'],
    [[3, 3650], 'ok: valid for another 200 days'],
  ])('of authorities with %j days: %s', (days, outcome) => {
    const own = days.map((each) => ({ ...certificate(each), subject: 'CN=b' }));
    const authorities = [{ ...certificate(1), subject: 'CN=unused' }, ...own];
    expect(checkOf('certificates', { ...withTls(300, 200), authorities })).toBe(outcome);
  });

  it("are judged by a member's old authority, although the doctor has the renewed one", () => {
    const authority = (days: number) => [{ ...certificate(days), subject: 'CN=b' }];
    const files = [{ setting: 'trusted-ca-file', certificates: authority(3) }];
    const settings = [{ settings: [], files }];
    const facts = { ...withTls(300, 200), authorities: authority(3650), settings };
    const found = chainAuthorities(facts as unknown as Facts);
    expect(found.map(({ authority }) => authority)).toContainEqual(authority(3)[0]);
  });
});
