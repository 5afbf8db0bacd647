import { readdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, it } from 'vitest';
import { writeMany } from '../../support/acknowledged-load.js';
import { TestAuthority } from '../../support/certificates.js';
import { testCluster } from '../../support/cluster-test.js';
import { databaseOf, flipText, REPAIRED } from '../../support/damaged-member.js';
import { tempDir } from '../../support/temp-dir.js';

const MARK = 'a value that only the snapshot has';
/**
 * The leader's scrub reads one large value every 4 s, oldest first. With this many before the mark,
 * it cannot find the damage before the follower does.
 */
const VALUES_BEFORE_DAMAGE = 15;

/**
 * The P-521 keys of `--peer-auto-tls` make handshakes slow. If that delays the leader's question
 * whether the follower accepts a copy, the leader sends etcd's format.
 */
async function peerTlsFlags(): Promise<string[]> {
  const authority = new TestAuthority(await tempDir());
  const { certFile, keyFile } = authority.issue('peer');
  return [
    `--peer-cert-file=${certFile}`,
    `--peer-key-file=${keyFile}`,
    `--peer-trusted-ca-file=${authority.caFile}`,
  ];
}

async function withFollowerBehind(peerScheme: 'http' | 'https', valuesBeforeMark = 0) {
  const flags = ['--snapshot-count=100', '--snapshot-catchup-entries=10'];
  if (peerScheme === 'https') flags.push(...(await peerTlsFlags()));
  const cluster = await testCluster({ kinds: 'ooo', flags, peerScheme });
  const leader = await cluster.leader();
  const behind = cluster.members.find((member) => member !== leader);
  if (behind === undefined) throw new Error('there is no follower');
  await behind.end('SIGKILL');
  for (let at = 0; at < valuesBeforeMark; at++) {
    await leader.client.kv.put({ key: `large-${at}`, value: Buffer.alloc(700_000) });
  }
  await leader.client.kv.put({
    key: Buffer.from('marked'),
    value: Buffer.from(MARK.repeat(20_000)),
  });
  await writeMany(leader.client, 2000);
  return { cluster, leader, behind };
}

it.each(['http', 'https'] as const)(
  "over %s, a follower adopts a copy of the leader's file, writes to it and restarts from it",
  async (scheme) => {
    const { cluster, behind } = await withFollowerBehind(scheme);
    behind.start();
    await behind.untilServing();
    await writeMany(behind.client, 500);
    await cluster.requireEqualHashes();
    expect(behind.log).toMatch(/received and saved database snapshot.*"format":"lmdb"/);
    expect(readdirSync(dirname(databaseOf(behind))).join()).not.toMatch(/\.snap\.|tmp/);
    await behind.end('SIGKILL');
    behind.start();
    await behind.untilServing();
    await cluster.requireEqualHashes();
    expect(behind.log).not.toContain(REPAIRED);
  },
);

it('a follower refuses a damaged copy, and the leader then finds its damage', async () => {
  const { cluster, leader, behind } = await withFollowerBehind('http', VALUES_BEFORE_DAMAGE);
  await leader.until('the value is in the file', () => flipText(leader, MARK));
  behind.start();
  await leader.until('it has repaired itself', () => leader.log.includes(REPAIRED));
  await behind.untilServing();
  await leader.untilServing();
  await cluster.requireEqualHashes();
  expect(behind.log).toMatch(/failed to save incoming database snapshot.*checksum/);
  expect(behind.log).not.toContain(REPAIRED);
});
