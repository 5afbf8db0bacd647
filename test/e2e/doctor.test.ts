import { copyFile, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import type { Client } from '../../src/client/client.js';
import { LmdbBackend } from '../../src/storage/backend/lmdb.js';
import { buildChildProgram, type ChildProgram } from '../support/child-program.js';
import type { ClusterMember } from '../support/cluster-member.js';
import { ClusterProcesses } from '../support/cluster-processes.js';
import { stablePort } from '../support/stable-port.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { writeExpiredCertificate } from '../tools/doctor/authority.js';
import { fakeClock, hasFaketime } from '../tools/doctor/fake-clock.js';
import { type Diagnosis, Shell } from '../tools/doctor/shell.js';
import { commandsOf } from '../tools/doctor/verdicts.js';

/** Set ETCDKIT_DOCTOR_REAL to cause the same faults in a real etcd. */
const isReal = (process.env.ETCDKIT_DOCTOR_REAL ?? '') !== '';
const SERVER = isReal ? 'etcd' : 'etcdkit serve';
const QUOTA_BYTES = 8_000_000;

let temporary: TempDir;
let shell: Shell;

beforeAll(async () => {
  temporary = await makeTempDir();
  shell = await Shell.open(temporary.path);
});

afterAll(async () => {
  await shell.stop();
  await temporary.remove();
});

/** Returns the commands of the first verdict, which must have this id. */
function remedy({ verdicts, exitCode }: Diagnosis, id: string): readonly string[] {
  const [first] = verdicts;
  expect({ id: first?.id, exitCode }).toEqual({ id, exitCode: 1 });
  return first === undefined ? [] : commandsOf(first);
}

const HEALTHY = {
  healthy: true,
  checks: expect.arrayContaining([expect.objectContaining({ name: 'quorum', state: 'ok' })]),
  verdicts: [],
  omissions: [],
  exitCode: 0,
};

/** @param key pattern of the keys; `#` is replaced by the sequence number of the put */
async function fill(client: Client, key: string, count: number, bytes: number): Promise<void> {
  const value = Buffer.alloc(bytes, 'x');
  let started = 0;
  const write = async (): Promise<void> => {
    while (started < count) {
      await client.kv.put({ key: Buffer.from(key.replace('#', String(started++))), value });
    }
  };
  await Promise.all([write(), write(), write(), write()]);
}

describe('a cluster of three', () => {
  let cluster: ClusterProcesses;
  let endpoint: string;
  const m0 = (): ClusterMember => memberAt(0);
  const memberAt = (at: number): ClusterMember => {
    const member = cluster.members[at];
    if (member === undefined) throw new Error(`there is no member ${at}`);
    return member;
  };

  beforeAll(async () => {
    const slowDisk = new URL('../tools/doctor/slow-disk.js', import.meta.url).href;
    cluster = await ClusterProcesses.start(temporary.path, {
      kinds: isReal ? 'rrr' : 'ooo',
      // Members may be replaced right after they have started.
      flags: ['--strict-reconfig-check=false'],
      environment: {
        NODE_OPTIONS: `--import=${slowDisk}`,
        SLOW_DISK: join(temporary.path, 'slow'),
      },
    });
    endpoint = m0().endpoint;
  });
  afterAll(() => cluster.stop());

  it('is healthy', async () => {
    expect(await shell.diagnose(endpoint)).toEqual(HEALTHY);
  });

  it.skipIf(isReal)('has a leader with a slow disk', async () => {
    const leader = await cluster.leader();
    const signal = join(temporary.path, `slow-${leader.name}`);
    await writeFile(signal, '');
    let isWriting = true;
    const writes = (async () => {
      while (isWriting) await fill(m0().client, 'counter', 1, 1);
    })();
    const [moveLeader = ''] = remedy(await shell.diagnose(endpoint), 'slow-disk');
    await shell.run(moveLeader);
    expect(await cluster.leader()).not.toBe(leader);
    await rm(signal);
    isWriting = false;
    await writes;
  });

  it('has a member whose data differs', async () => {
    const odd = memberAt(1);
    await fill(m0().client, 'greeting', 1, 50);
    await cluster.requireEqualHashes();
    await odd.end('SIGTERM');
    await changeValue(odd, 'x'.repeat(50));
    odd.start();
    await odd.untilServing();
    const commands = remedy(await shell.diagnose(endpoint), 'keys-differ');
    const [remove = '', add = ''] = commands;
    await shell.run(remove);
    await odd.exit;
    await rejoin(odd, add);
    await untilHealthy();
  });

  it('has lost a member by mistake', async () => {
    const lost = memberAt(1);
    const { members } = await m0().client.cluster.memberList();
    const id = members.find(({ name }) => name === lost.name)?.ID ?? 0n;
    await m0().client.cluster.memberRemove(id);
    await Promise.all([lost.end(), shell.stop()]);
    const commands = remedy(await shell.diagnose(endpoint, lost.dataDir), 'member-removed');
    const [add = '', keep = '', start = ''] = commands;
    await addMember(add);
    await shell.run(keep);
    shell.start(start);
    await untilHealthy();
  });

  it('has lost most members', async () => {
    await shell.stop();
    await memberAt(2).end();
    const directories = [1, 2].map((at) => memberAt(at).dataDir);
    const [start = ''] = remedy(await shell.diagnose(endpoint, ...directories), 'quorum-lost');
    shell.start(start);
    await until('the cluster accepts writes', async () => {
      const { client } = m0();
      await client.kv.put({ key: Buffer.from('a') }, { deadlineMillis: client.deadlineIn(500) });
      return true;
    });
    remedy(await shell.diagnose(endpoint), 'member-down');
  });

  async function untilHealthy(): Promise<void> {
    let last: Diagnosis | undefined;
    await until('the doctor finds nothing', async () => {
      // An earlier test has slowed a disk, and an idle member does not show that this is over.
      last = await shell.diagnose(endpoint, '--skip=latency');
      return last.healthy;
    }).catch((error: Error) => {
      throw new Error(`${error.message}: ${JSON.stringify(last)}`);
    });
  }

  /** Retries, because etcd refuses to add a member for some seconds after a membership change. */
  async function addMember(command: string): Promise<string> {
    let output = '';
    await until('the member is added', async () => {
      output = await shell.run(command);
      return true;
    });
    return output;
  }

  /** Starts a member from scratch with the settings that `member add` prints. */
  async function rejoin(member: ClusterMember, add: string): Promise<void> {
    const settings = [...(await addMember(add)).matchAll(/^(ETCD_\w+)="(.*)"$/gm)];
    await rm(member.dataDir, { recursive: true });
    const client = `http://${member.endpoint}`;
    shell.start(
      `${SERVER} --data-dir=${member.dataDir} --listen-client-urls=${client} --advertise-client-urls=${client} --listen-peer-urls=${member.peerUrl}`,
      Object.fromEntries(settings.map(([, name = '', value = '']) => [name, value])),
    );
  }
});

/** Changes a value in the database file of a stopped member. */
async function changeValue({ dataDir }: ClusterMember, value: string): Promise<void> {
  const directory = join(dataDir, 'member', 'snap');
  if (!isReal) {
    // A changed byte would be repaired, so write the other value with its checksum.
    const backend = await LmdbBackend.open({ clock: nodeClock, directory });
    for (const [key, row] of [...backend.range('key', Buffer.alloc(0))]) {
      const changed = row.toString('latin1').replace(value, `y${value.slice(1)}`);
      backend.put('key', key, Buffer.from(changed, 'latin1'));
    }
    await backend.close();
    return;
  }
  const path = join(directory, 'db');
  const bytes = await readFile(path);
  for (let at = bytes.indexOf(value); at >= 0; at = bytes.indexOf(value, at + 1)) bytes[at] = 0x79;
  await writeFile(path, bytes);
}

describe('a single server', () => {
  let cluster: ClusterProcesses;
  let client: Client;
  let endpoint: string;

  beforeAll(async () => {
    cluster = await ClusterProcesses.start(temporary.path, {
      kinds: isReal ? 'r' : 'o',
      flags: [`--quota-backend-bytes=${QUOTA_BYTES}`],
    });
    client = cluster.client();
    endpoint = cluster.endpoints.join();
  });
  afterAll(() => cluster.stop());

  it('has a history that nobody compacts', async () => {
    await fill(client, 'counter', 40, 100_000);
    const [recover = ''] = remedy(await shell.diagnose(endpoint), 'not-compacted');
    await shell.run(recover);
    expect(await shell.diagnose(endpoint)).toEqual(HEALTHY);
  });

  it('has a full database', async () => {
    await expect(fill(client, 'counter', 200, 100_000)).rejects.toThrow('space exceeded');
    const [recover = ''] = remedy(await shell.diagnose(endpoint), 'quota-full');
    await shell.run(recover);
    expect(await shell.diagnose(endpoint)).toEqual(HEALTHY);
    await fill(client, 'counter', 1, 1);
  });
});

describe('a greedy client', () => {
  let program: ChildProgram;
  let cluster: ClusterProcesses;

  beforeAll(async () => {
    program = await buildChildProgram('test/tools/doctor/greedy-client.ts');
    cluster = await ClusterProcesses.start(temporary.path, { kinds: isReal ? 'r' : 'o' });
  });
  afterAll(async () => {
    await cluster.stop();
    await program.remove();
  });

  it.each([
    ['opens ever more watches', 'watch', 'runaway-watcher'],
    ['reads 100 MB at once', 'read', 'large-reads'],
  ])('%s', async (_, habit, id) => {
    const endpoint = cluster.endpoints.join();
    if (habit === 'read') await fill(cluster.client(), '/big/#', 100, 1_000_000);
    const child = shell.start(`'${process.execPath}' ${program.path} ${endpoint} ${habit}`);
    onTestFinished(() => void child.kill());
    let diagnosis = await shell.diagnose(endpoint);
    // On a busy machine, the client needs some time to build up its load. Until then, the server
    // may just be slow.
    const isFound = (): boolean => diagnosis.verdicts.some((verdict) => verdict.id === id);
    await until('the doctor finds the client', async () => {
      if (!isFound()) diagnosis = await shell.diagnose(endpoint);
      return isFound();
    });
    const [kill = ''] = remedy(diagnosis, id);
    expect(kill).toBe(`kill ${child.pid}`);
    const steps = diagnosis.verdicts.find((verdict) => verdict.id === id)?.next ?? [];
    expect(steps.flatMap(({ rule }) => rule ?? [])).toEqual(
      isReal ? [] : [expect.stringContaining('address: "127.0.0.1"')],
    );
    await shell.run(kill);
    await until('the client has ended', () => child.signalCode === 'SIGTERM');
    await until('the server has worked off its requests', async () => {
      diagnosis = await shell.diagnose(endpoint);
      return diagnosis.healthy;
    });
    expect(diagnosis).toEqual(HEALTHY);
  });
});

// A real etcd ignores faketime, so its clock cannot be shifted.
it.skipIf(isReal || !hasFaketime)('a server has a clock that is ahead', async () => {
  const clock = join(temporary.path, 'clock');
  await writeFile(clock, '+95s');
  const cluster = await ClusterProcesses.start(temporary.path, {
    kinds: 'o',
    environment: fakeClock(clock),
  });
  onTestFinished(() => cluster.stop());
  await shell.install('timedatectl', `[ "$*" != 'set-ntp true' ] || echo +0 > '${clock}'`);
  const endpoint = cluster.endpoints.join();
  const diagnosis = await shell.diagnose(endpoint);
  expect(diagnosis.verdicts[0]?.title).toMatch(/^The clock of 127.* is 9\d s ahead$/);
  const [synchronize = ''] = remedy(diagnosis, 'clock-differs');
  await shell.run(synchronize);
  expect(await shell.diagnose(endpoint)).toEqual(HEALTHY);
});

it('a server has expired certificates for clients and for other members', async () => {
  writeExpiredCertificate(temporary.path);
  const [certificate, forPeers] = ['server.crt', 'peer.crt'].map((name) => {
    return join(temporary.path, name);
  }) as [string, string];
  await copyFile(certificate, forPeers);
  const endpoint = `https://127.0.0.1:${await stablePort()}`;
  const peer = `https://127.0.0.1:${await stablePort()}`;
  shell.start(
    `${SERVER} --data-dir=tls --cert-file=server.crt --key-file=server.key --peer-cert-file=peer.crt --peer-key-file=server.key --listen-client-urls=${endpoint} --advertise-client-urls=${endpoint} --listen-peer-urls=${peer} --initial-advertise-peer-urls=${peer} --initial-cluster=default=${peer}`,
  );
  let found: Diagnosis | undefined;
  await until('the server answers', async () => {
    found = await shell.diagnose(endpoint, '--cacert=ca.crt');
    return found.verdicts[0]?.id !== 'no-answer';
  });
  if (found === undefined) throw new Error('there is no diagnosis');
  const [renew = ''] = remedy(found, 'certificate-expired');
  await shell.run(renew);
  const later = await shell.diagnose(endpoint, '--cacert=ca.crt');
  remedy(later, 'certificate-expired');
  expect(later.verdicts[0]?.title).toContain(`${peer} has expired, so the other members refuse it`);
  await copyFile(certificate, forPeers);
  expect(await shell.diagnose(endpoint, '--cacert=ca.crt')).toEqual(HEALTHY);
});
