import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { ClusterMember } from '../../support/cluster-processes.js';
import { testCluster } from '../../support/cluster-test.js';
import { overwrite, RECOVERED, rebuildPair } from '../../support/damaged-member.js';
import { runBinary } from '../../support/run-binary.js';
import { tempDir } from '../../support/temp-dir.js';

const WAITING = 'the recovery of the log is waiting';
const FIRST_SEGMENT = '0000000000000000-0000000000000000.wal';
const BLOCK = 4096;

type Three = [ClusterMember, ClusterMember, ClusterMember];

async function write({ client }: ClusterMember, prefix: string, count: number): Promise<void> {
  for (let number = 0; number < count; number++) {
    await client.kv.put({
      key: Buffer.from(`${prefix}/${number}`),
      value: Buffer.alloc(2000, 'v'),
    });
  }
}

async function countOf({ client }: ClusterMember, prefix: string): Promise<number> {
  const range = { key: Buffer.from(`${prefix}/`), rangeEnd: Buffer.from(`${prefix}0`) };
  return (await client.kv.range({ ...range, countOnly: true })).count;
}

/** Zeroes a block in the middle of a log, and returns the used part of the file. */
function makeHole(directory: string): Buffer {
  overwrite(join(directory, FIRST_SEGMENT), 5 * BLOCK, Buffer.alloc(BLOCK));
  return usedPart(directory);
}

const usedPart = (directory: string) =>
  readFileSync(join(directory, FIRST_SEGMENT)).subarray(0, 64 * BLOCK);
const logOf = ({ dataDir }: ClusterMember) => join(dataDir, 'member/wal');

it('a member with a hole in its log does not elect one that lacks the writes', async () => {
  const logs = await tempDir();
  const flagsOf = (name: string) => [`--wal-dir=${join(logs, name)}`];
  const cluster = await testCluster({ kinds: 'ooo', flagsOf });
  const [sound, behind, damaged] = cluster.members as Three;
  await cluster.moveLeader(sound);
  await behind.end();
  await write(sound, 'paid', 30);
  await damaged.end('SIGTERM');
  await sound.end();
  const log = join(logs, damaged.name);
  const evidence = makeHole(log);

  behind.start();
  damaged.start();
  await damaged.until('says what it waits for', () =>
    damaged.log.includes(`"silent":["${sound.name}"]`),
  );
  const get = (path: string) => fetch(`http://${damaged.endpoint}/${path}`);
  expect((await get('livez')).status).toBe(200);
  expect(await (await get('readyz')).text()).toContain('the log has lost entries');
  expect(behind.log.split('"starting an etcd server"').at(-1)).not.toContain('became leader');
  expect(usedPart(log).equals(evidence)).toBe(true);

  sound.start();
  for (const member of cluster.members) await member.untilServing();
  for (const member of cluster.members) expect(await countOf(member, 'paid')).toBe(30);
  await cluster.requireEqualHashes();
  const [kept = ''] = readdirSync(damaged.dataDir).filter((name) => name.startsWith('damaged-'));
  expect(usedPart(join(damaged.dataDir, kept, 'member/wal')).equals(evidence)).toBe(true);

  // It votes again.
  await sound.end();
  await cluster.moveLeader(behind);
  await write(damaged, 'later', 1);
});

it('a member that waits for a lost majority points to the survivor with the most', async () => {
  const cluster = await testCluster({ kinds: 'ooo' });
  const [survivor, lost, damaged] = cluster.members as Three;
  await cluster.moveLeader(survivor);
  await write(damaged, 'early', 30);
  await damaged.end();
  await write(survivor, 'paid', 5);
  await lost.end();
  makeHole(logOf(damaged));
  damaged.start();
  await damaged.until('gives advice', () => damaged.log.includes('etcdkit pick-survivor'));

  await Promise.all([damaged.end(), survivor.end('SIGTERM')]);
  const picked = await runBinary('etcdkit', ['pick-survivor', damaged.dataDir, survivor.dataDir]);
  expect(String(picked.stdout)).toContain(`--data-dir ${survivor.dataDir} --force-new-cluster`);
  survivor.start(['--force-new-cluster']);
  await survivor.untilServing();
  expect(await countOf(survivor, 'paid')).toBe(5);
});

it('a member whose directory was rolled back recovers when its leader shows that', async () => {
  const cluster = await testCluster({ kinds: 'ooo' });
  const [leader, , member] = cluster.members as Three;
  const copy = join(await tempDir(), 'copy');
  await member.end('SIGTERM');
  cpSync(member.dataDir, copy, { recursive: true });
  member.start();
  await member.untilServing();
  // A new leader knows nothing about the member, so try until one has lasted.
  await cluster.until('the leader has noticed the loss', async () => {
    await cluster.moveLeader(leader);
    await write(member, 'paid', 5);
    await member.end('SIGTERM');
    rmSync(member.dataDir, { recursive: true });
    cpSync(copy, member.dataDir, { recursive: true });
    member.start();
    await member.untilServing();
    return member.log.includes('the leader has committed entries that this member acknowledged');
  });
  await member.until('has recovered', () => member.log.includes(RECOVERED));
  expect(await countOf(member, 'paid')).toBe(5);
  await cluster.requireEqualHashes();
});

it('one of two voters says why it cannot recover, and its advice keeps every write', async () => {
  const cluster = await testCluster({ kinds: 'oo' });
  const [sound, damaged] = cluster.members as Three;
  // The other may then not learn that the last write is committed.
  await cluster.moveLeader(damaged);
  await write(damaged, 'paid', 30);
  await damaged.end();
  makeHole(logOf(damaged));
  damaged.start();
  await damaged.until('says what it waits for', () => damaged.log.includes(WAITING));
  await rebuildPair(sound, damaged);
  expect(await countOf(damaged, 'paid')).toBe(30);
});

it('a member that is alone stops, changes nothing, and its advice saves the data', async () => {
  const cluster = await testCluster({ kinds: 'o' });
  const [member] = cluster.members as Three;
  await write(member, 'paid', 30);
  await member.end('SIGTERM');
  const evidence = makeHole(logOf(member));
  for (const flags of [[], ['--force-new-cluster']]) {
    member.log = '';
    member.start(flags);
    expect(await member.exit).toBe(1);
    expect(member.log).toContain('"msg":"the log has lost entries"');
    expect(member.log).toContain(
      `etcdkit salvage ${member.dataDir} --to ${member.dataDir}.salvaged`,
    );
    expect(usedPart(logOf(member)).equals(evidence)).toBe(true);
  }
  const [, command = ''] = /etcdkit (salvage [^\\]*)/.exec(member.log) ?? [];
  const { exitCode, stdout } = await runBinary('etcdkit', command.split(' '));
  expect(exitCode, String(stdout)).toBe(0);
  member.start([`--data-dir=${member.dataDir}.salvaged`]);
  await member.untilServing();
  expect(await countOf(member, 'paid')).toBe(30);
});
