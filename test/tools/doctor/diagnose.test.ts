import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type {
  DirectoryFacts,
  Facts,
  MemberFacts,
  ServerFacts,
} from '../../../src/tools/doctor/facts.js';
import { reportText } from '../../../src/tools/doctor/report.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { cluster, member, server, silentServer } from './facts.js';
import { commandsOf } from './verdicts.js';

const MIB = 1024 * 1024;

const ids = (facts: Facts): string[] => diagnose(facts).map(({ id }) => id);

/** Returns the commands of the first verdict. */
function commands(facts: Facts): readonly string[] {
  const [first] = diagnose(facts);
  return first === undefined ? [] : commandsOf(first);
}

describe('facts that were recorded from real etcd', () => {
  const path = new URL('recorded.json', import.meta.url);
  const recorded: Record<string, Facts> = JSON.parse(readFileSync(path, 'utf8'));

  it.each(Object.entries(recorded))('%s', (name, facts) => {
    const [, expected = ''] = name.split(': ');
    expect(ids(facts)).toEqual(expected === 'healthy' ? [] : [expected]);
  });
});

describe('a healthy cluster', () => {
  it('may be busy', () => {
    const busy = server(1, {
      first: { 'grpc_server_msg_sent_total{grpc_method="Range"}': 0 },
      last: {
        'grpc_server_msg_sent_total{grpc_method="Range"}': 9000,
        etcd_network_client_grpc_sent_bytes_total: 90 * MIB,
        etcd_debugging_mvcc_watcher_total: 5000,
      },
    });
    expect(ids(cluster([busy, server(2), server(3)]))).toEqual([]);
  });

  it('may be sending a backup', () => {
    const sent = { etcd_network_client_grpc_sent_bytes_total: 900 * MIB };
    const messages = { 'grpc_server_msg_sent_total{grpc_method="Snapshot"}': 90 };
    expect(ids(cluster([server(1, { last: { ...sent, ...messages } })]))).toEqual([]);
  });

  it('may have members that cannot be reached from here', () => {
    const links = { 'etcd_network_active_peers{Local="a1",Remote="a2"}': 1 };
    expect(ids(cluster([server(1, { last: links }), silentServer(2)]))).toEqual([]);
  });

  it('may have many watches, and clients that ask for progress', () => {
    const requests =
      'grpc_server_msg_received_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch"}';
    const first = { etcd_debugging_mvcc_watcher_total: 300_000, [requests]: 1e6 };
    const last = { etcd_debugging_mvcc_watcher_total: 300_005, [requests]: 1e6 + 900 };
    expect(ids(cluster([server(1, { first, last })]))).toEqual([]);
  });

  it('may be in the middle of an upgrade', () => {
    expect(ids(cluster([server(1), server(2, { status: { version: '3.6.9' } })]))).toEqual([]);
  });
});

describe('members that are down', () => {
  it('are named, along with the consequence of another failure', () => {
    const [verdict] = diagnose(cluster([server(1), server(2), silentServer(3)]));
    expect(verdict?.title).toBe('m3 is not running; the cause was not found');
    expect(verdict?.evidence).toContain('if another member fails, the cluster accepts no writes');
  });

  it('are recognized at another address by their port', () => {
    const known = [server(1), server(2), silentServer(3)];
    const other = silentServer(3, { endpoint: 'infra3:2379', memberId: undefined });
    const members = known.map((_, at) => member(at + 1));
    expect(ids(cluster([...known, other], { members }))).toEqual(['member-down']);
    const foreign = { ...other, endpoint: 'infra3:12379' };
    expect(ids(cluster([...known, foreign], { members }))).toEqual(['member-down', 'not-a-member']);
  });

  it('are distinguished from a running member that cannot reach its peers', () => {
    const lonely = server(3, { status: { leaderId: '' }, last: { etcd_server_has_leader: 0 } });
    const [verdict] = diagnose(cluster([server(1), server(2), lonely]));
    expect(verdict).toMatchObject({
      id: 'no-leader',
      title: expect.stringMatching(/^m3 cannot reach the other members/),
    });
  });

  it('are started before the databases are defragmented', () => {
    const status = { databaseBytes: 3e9 };
    const facts = cluster([server(1, { status }), server(2, { status }), silentServer(3)]);
    expect(ids(facts)).toEqual(['member-down', 'quota-full']);
  });

  it('do not count towards the majority if they are learners', () => {
    const members = [member(1), member(2, { isLearner: true })];
    expect(ids(cluster([server(1), silentServer(2)], { members }))).toEqual(['member-down']);
  });

  it('are started with their directories after the majority was lost', () => {
    const facts = cluster([server(1), silentServer(2), silentServer(3)], {
      directories: [directory({ memberId: 'a3' })],
    });
    expect(ids(facts)).toEqual(['quorum-lost']);
    expect(commands(facts)).toContain(
      'etcd --name=m3 --data-dir=m3.etcd --listen-peer-urls=http://10.0.0.3:2380 --initial-advertise-peer-urls=http://10.0.0.3:2380 --listen-client-urls=http://10.0.0.3:2379 --advertise-client-urls=http://10.0.0.3:2379',
    );
  });
});

function directory(more: Partial<DirectoryFacts> = {}): DirectoryFacts {
  return {
    path: 'm3.etcd',
    program: 'etcd',
    isInUse: false,
    memberId: 'a3',
    clusterId: 'c1',
    self: member(3),
    members: [member(1), member(2), member(3)],
    isRemoved: false,
    alarms: [],
    damage: [],
    freeBytes: 1e12,
    ...more,
  };
}

describe('data directories without a cluster', () => {
  const offline = (more: Partial<DirectoryFacts>): Facts =>
    cluster([], { directories: [directory(more)] });

  it('have no problem', () => expect(ids(offline({}))).toEqual([]));

  it.each([
    [{ isRemoved: true }, 'member-removed'],
    [{ damage: ['the log is damaged'] }, 'data-damaged'],
    [{ freeBytes: 1000 }, 'disk-full'],
    [{ alarms: ['NOSPACE'] }, 'quota-full'],
  ] as const)('with %j', (more, id) => expect(ids(offline(more))).toEqual([id]));

  it('are rebuilt from the other members if they are damaged, or else from a backup', () => {
    const damage = ['the log is damaged'];
    expect(commands(offline({ damage }))[0]).toBe(
      'etcdkit member remove a3 --endpoints=http://10.0.0.1:2379,http://10.0.0.2:2379',
    );
    const alone = { damage, members: [member(3)] };
    expect(commands(offline(alone))).toContain(
      'etcdkit snapshot restore BACKUP.db --data-dir=m3.etcd.new --name=m3 --initial-cluster=m3=http://10.0.0.3:2380 --initial-advertise-peer-urls=http://10.0.0.3:2380',
    );
    expect(commands(offline({ damage, self: undefined, members: [] }))).toContain(
      'etcdkit snapshot restore BACKUP.db --data-dir=m3.etcd.new',
    );
  });
});

describe('the directory of a removed member', () => {
  const again = member(3, { id: 'a4' });
  const facts = (servers: readonly ServerFacts[], members: readonly MemberFacts[]): Facts =>
    cluster(servers, { members, directories: [directory()] });

  it('is moved aside, and the member is added again unless it has already been added', () => {
    const servers = [server(1), server(2)];
    const removed = commands(facts(servers, [member(1), member(2)]));
    expect(removed).toEqual([
      'etcdkit member add m3 --peer-urls=http://10.0.0.3:2380 --endpoints=10.0.0.1:2379,10.0.0.2:2379',
      'mv m3.etcd m3.etcd.old',
      expect.stringContaining(
        '--initial-cluster=m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=',
      ),
    ]);
    const added = member(3, { id: 'a4', name: '', clientUrls: [] });
    expect(commands(facts(servers, [member(1), member(2), added]))).toEqual(removed.slice(1));
  });

  it('is no longer needed when the member runs again', () => {
    const servers = [server(1), server(2), server(4)];
    const healthy = facts(servers, [member(1), member(2), again]);
    expect(ids(healthy)).toEqual([]);
    expect(reportText(healthy, [])).toContain('m3.etcd is no longer needed: m3 has joined');
  });
});

describe('keys that differ', () => {
  const hash = (number: number, value: number, compactRevision = 5) => ({
    memberId: `a${number}`,
    hash: value,
    revision: 1000,
    compactRevision,
  });
  const servers = [server(1), server(2), server(3)];

  it('are replaced on the members in the minority', () => {
    const facts = cluster(servers, { hashes: [hash(1, 7), hash(2, 8), hash(3, 8)] });
    expect(commands(facts).slice(0, 2)).toEqual([
      'etcdkit move-leader a2 --endpoints=10.0.0.1:2379',
      'etcdkit member remove a1 --endpoints=10.0.0.2:2379,10.0.0.3:2379',
    ]);
  });

  it('are replaced on neither of two members, since the leader may be the wrong one', () => {
    const facts = cluster(servers.slice(0, 2), { hashes: [hash(2, 7), hash(1, 8)] });
    expect(commands(facts)).toEqual(['etcdkit doctor DATA_DIR OTHER_DATA_DIR']);
  });

  it('are not assumed if the members were compacted to different revisions', () => {
    expect(ids(cluster(servers, { hashes: [hash(1, 7), hash(2, 8, 6), hash(3, 7)] }))).toEqual([]);
  });
});

describe('the database', () => {
  it('is reported with its key ranges if it is nearly full of current keys', () => {
    const full = server(1, { status: { databaseBytes: 2e9, usedBytes: 1.9e9 } });
    const ranges = [{ prefix: '/events/', keys: 9, bytes: 1.8e9 }];
    const [verdict] = diagnose(cluster([full], { ranges }));
    expect(verdict?.id).toBe('quota-near');
    expect(verdict?.evidence).toContain('/events/ has 9 keys with about 1.8 GB');
  });

  it('is defragmented if much of it is free', () => {
    const holey = server(1, { status: { databaseBytes: 1.5e9, usedBytes: 3e8 } });
    expect(commands(cluster([holey], { connectionFlags: ['--cacert=my ca.crt'] }))).toEqual([
      "etcdkit maintain defrag --yes --endpoints=10.0.0.1:2379 '--cacert=my ca.crt'",
    ]);
  });
});

it('the clock that disagrees with the majority is reported as wrong', () => {
  const ahead = { more: { clock: { min: 59_500, max: 60_400 } } };
  const titles = (...clocks: object[]): string[] =>
    diagnose(cluster(clocks.map((more, at) => server(at + 1, more)))).map(({ title }) => title);
  expect(titles(ahead, {}, {})).toEqual(['The clock of m1 is 60 s ahead']);
  expect(titles(ahead, ahead, ahead)).toEqual(['The clock of this machine is 60 s behind']);
});

it.each([
  ['3.5.1', '3.5.1', 'version-unsafe'],
  ['3.4.30', '3.6.1', 'versions-differ'],
])('the versions %s and %s are a problem', (one, other, id) => {
  const servers = [one, other].map((version, at) => server(at + 1, { status: { version } }));
  expect(ids(cluster(servers))).toEqual([id]);
});

it('a cluster with users asks for a login', () => {
  const failure = { layer: 'call', problem: 'etcdserver: user name is empty', hint: undefined };
  const facts = cluster([silentServer(1, { failure, memberId: undefined })], { members: [] });
  expect(ids(facts)).toEqual(['refused']);
  expect(commands(facts)).toEqual(['etcdkit doctor --endpoints=10.0.0.1:2379 --user=root']);
});

it('a client on another machine is named by its address', () => {
  const requests =
    'grpc_server_msg_received_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch"}';
  const last = { etcd_debugging_mvcc_watcher_total: 900, [requests]: 900 };
  const client = { address: '10.0.9.9:40000', process: undefined, sentBytes: 9, receivedBytes: 1 };
  const facts = cluster([server(1, { last, more: { clients: [client] } })]);
  expect(commands(facts)).toEqual(["ss -tnp state established '( sport = :40000 )'"]);
});

it('a certificate shared by several servers is reported once, and a peer certificate separately', () => {
  const certificate = (fingerprint: string) => ({
    subject: 'CN=s',
    issuer: 'CN=etcd-ca',
    alternativeNames: [],
    notBefore: '2025-01-01T00:00:00.000Z',
    notAfter: '2026-01-01T00:00:00.000Z',
    daysLeft: -1,
    key: 'EC P-256',
    serial: '1',
    isAuthority: false,
    fingerprint,
  });
  const more = { certificate: certificate('f1') };
  const facts = cluster([server(1, { more }), server(2, { more })], {
    peers: [{ endpoint: 'https://10.0.0.1:2380', certificate: certificate('f2') }],
  });
  expect(diagnose(facts).map(({ title, next }) => [title, next[0]?.command])).toEqual([
    [
      'The certificate of 10.0.0.1:2379 and 10.0.0.2:2379 has expired, so clients refuse it',
      'kubeadm certs renew etcd-server',
    ],
    [
      'The certificate of https://10.0.0.1:2380 has expired, so the other members refuse it',
      'kubeadm certs renew etcd-peer',
    ],
  ]);
});
