import { existsSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import Doctor from '../../../src/commands/doctor.js';
import { GrpcCode } from '../../../src/protocol/proto/errors.js';
import { type ClusterMember, ClusterProcesses } from '../../support/cluster-processes.js';
import { databaseOf, flipText, REPAIRED, timesLogged } from '../../support/damaged-member.js';
import { runCommand } from '../../support/run-command.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

const FLAGS = ['--unsafe-no-fsync', '--snapshot-count=10'];

function put({ client }: ClusterMember, key: string, value: string) {
  return client.kv.put({ key: Buffer.from(key), value: Buffer.from(value) });
}

async function get({ client }: ClusterMember, key: string): Promise<string> {
  return String((await client.kv.range({ key: Buffer.from(key) })).kvs[0]?.value);
}

/** Writes a value and damages it in the file of a running member. */
async function damage(member: ClusterMember, key: string): Promise<string> {
  const value = `the value of ${key}`;
  await put(member, key, value);
  // A hash commits the database.
  await member.client.maintenance.hashKv(0);
  expect(flipText(member, value)).toBe(true);
  return value;
}

async function untilRepaired(member: ClusterMember, times: number): Promise<void> {
  await member.until('is repaired', () => timesLogged(member, REPAIRED) === times);
  await member.untilServing();
}

// The tests use up the repairs of one member, so they depend on their order.
describe('a member of three whose database is damaged', () => {
  let directory: TempDir;
  let cluster: ClusterProcesses;
  let victim: ClusterMember;
  let second: ClusterMember;
  let third: ClusterMember;

  beforeAll(async () => {
    directory = await makeTempDir();
    cluster = await ClusterProcesses.start(directory.path, { kinds: 'ooo', flags: FLAGS });
    [victim, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    for (let n = 0; n < 30; n++) await put(second, `key-${n}`, 'value');
  });

  afterAll(async () => {
    await cluster.stop();
    await directory.remove();
  });

  it('refuses the read, hands the leadership over, and repairs itself in its process', async () => {
    await cluster.moveLeader(victim);
    const value = await damage(victim, 'read');
    const read = await fetch(`http://${victim.endpoint}/v3/kv/range`, {
      method: 'POST',
      body: JSON.stringify({ key: btoa('read') }),
    });
    const refusal = { code: GrpcCode.Unavailable, message: 'etcdserver: the database is damaged' };
    expect(await read.json()).toMatchObject(refusal);
    await untilRepaired(victim, 1);
    expect(victim.log).toContain(`the key \\"read\\" at revision`);
    expect(victim.log).toContain('leadership transfer starting');
    expect(await get(victim, 'read')).toBe(value);
    expect(readFileSync(`${databaseOf(victim)}.damaged`).includes('uhe value of read')).toBe(true);
    await cluster.requireEqualHashes();
  });

  it('does not apply a transaction that compares the damaged value', async () => {
    const value = await damage(victim, 'compared');
    const branch = (name: string) => [{ request_put: { key: btoa('branch'), value: btoa(name) } }];
    const compare = [{ key: btoa('compared'), target: 'VALUE', value: btoa(value) }];
    const body = JSON.stringify({ compare, success: branch('equal'), failure: branch('other') });
    const txn = await fetch(`http://${second.endpoint}/v3/kv/txn`, { method: 'POST', body });
    expect(await txn.json()).toMatchObject({ succeeded: true });
    await untilRepaired(victim, 2);
    expect(await get(victim, 'branch')).toBe('equal');
    await cluster.requireEqualHashes();
  });

  it('is alive but not ready while it waits, and votes so that one member is enough', async () => {
    const value = 'the value of waited';
    await put(victim, 'waited', value);
    await cluster.requireEqualHashes();
    await Promise.all([victim.end(), second.end(), third.end()]);
    expect(flipText(victim, value)).toBe(true);
    victim.start();
    const status = async (path: string) => (await fetch(`http://${victim.endpoint}${path}`)).status;
    await victim.until('is not ready', async () => (await status('/readyz')) === 503);
    expect([await status('/livez'), await status('/health')]).toEqual([200, 503]);
    const { stdout } = await runCommand(Doctor, [victim.endpoint, '-w=json']);
    expect(JSON.parse(stdout).verdicts).toMatchObject([{ id: 'repairing' }]);
    second.start();
    await untilRepaired(victim, 3);
    expect(await get(victim, 'waited')).toBe(value);
    third.start();
    await third.untilServing();
    await cluster.requireEqualHashes();
  });

  it('gives up after three repairs in a day, and leaves the file alone', async () => {
    await damage(victim, 'last');
    // A watch from the first revision reads the value.
    const body = JSON.stringify({ create_request: { key: btoa('last'), start_revision: 1 } });
    const watch = await fetch(`http://${victim.endpoint}/v3/watch`, { method: 'POST', body });
    expect(await watch.text()).not.toContain('events');
    expect(await victim.exit).toBe(1);
    expect(victim.lastLines()).toContain('repaired 3 times in 24 hours');
    expect(readFileSync(databaseOf(victim)).includes('uhe value of last')).toBe(true);
    const longAgo = `${new Date(Date.now() - 25 * 3_600_000).toISOString()}\n`;
    writeFileSync(join(dirname(databaseOf(victim)), 'repairs'), longAgo.repeat(3));
    victim.start();
    await untilRepaired(victim, 4);
  });
});

it('a member that is alone names the damaged keys and the way to restore', async () => {
  const cluster = await ClusterProcesses.start(await tempDir(), { kinds: 'o', flags: FLAGS });
  onTestFinished(() => cluster.stop());
  const member = cluster.members[0] as ClusterMember;
  for (const key of ['first', 'second']) await put(member, key, `the value of ${key}`);
  await member.client.maintenance.hashKv(0);
  flipText(member, 'the value of');
  const body = JSON.stringify({ key: btoa('second') });
  const read = await fetch(`http://${member.endpoint}/v3/kv/range`, { method: 'POST', body });
  expect(read.status).toBe(503);
  expect(await member.exit).toBe(1);
  const { msg, error } = JSON.parse(member.log.trimEnd().split('\n').at(-1) ?? '');
  expect(msg).toBe('the database is damaged');
  expect(error).toMatch(/"first" at revision 2 .*"second" at revision 3 .*etcdkit backup restore/);
  expect(existsSync(`${databaseOf(member)}.damaged`)).toBe(false);
});

it('reports the crash at the next start if its database is cut off', async () => {
  const cluster = await ClusterProcesses.start(await tempDir(), { kinds: 'o', flags: FLAGS });
  onTestFinished(() => cluster.stop());
  const member = cluster.members[0] as ClusterMember;
  await put(member, 'key', 'value');
  await member.client.maintenance.hashKv(0);
  truncateSync(databaseOf(member), 8192);
  const bounds = { deadlineMillis: member.client.deadlineIn(2000) };
  await expect(member.client.kv.range({ key: Buffer.from('key') }, bounds)).rejects.toThrow();
  expect(await member.exit).toBe('SIGBUS');
  member.start();
  await until('the crash is reported', () => /database file may be damaged/.test(member.log));
});
