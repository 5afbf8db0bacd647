import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { Client } from '../../../src/client/client.js';
import type { Member } from '../../../src/member/membership/member.js';
import { MAX_REPAIRS, setAside } from '../../../src/member/repair/damaged-file.js';
import { ConfChangeType } from '../../../src/raft/confchange/conf-change.js';
import { startEtcd } from '../../../src/testing.js';
import { examineDirectory } from '../../../src/tools/doctor/collect/examine-directory.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { learnChange } from '../../../src/tools/replay/examination/known-members.js';
import { makeTempDir } from '../../support/temp-dir.js';
import { cluster } from './facts.js';
import { commandsOf } from './verdicts.js';

/** Diagnoses the damaged database of a member to which a second one was added. */
async function verdictOf(other: 'stays' | 'is removed', repairs = 0) {
  const directory = await makeTempDir();
  onTestFinished(() => directory.remove());
  const peer = await startEtcd();
  onTestFinished(() => peer.stop());
  const etcd = await startEtcd({ storage: { directory: directory.path } });
  const client = new Client({ endpoints: [etcd.endpoint] });
  try {
    await client.put('account', 'balance=1000');
    const peerURLs = [`http://${peer.endpoint}`];
    const { member } = await client.cluster.memberAdd({ peerURLs, isLearner: true });
    if (other === 'is removed') await client.cluster.memberRemove(member?.ID ?? 0n);
  } finally {
    client.close();
    await etcd.stop();
  }
  const file = join(directory.path, 'member/snap/db.lmdb');
  const bytes = readFileSync(file, 'latin1');
  writeFileSync(file, bytes.replaceAll('balance=1000', 'balance=9000'), 'latin1');
  for (let done = 0; done < repairs; done++)
    await setAside(nodeFs, dirname(file), Date.now(), false);
  const directories = [await examineDirectory(nodeFs, { dataDirectory: directory.path })];
  const verdict = diagnose(cluster([], { directories })).find(({ id }) => id === 'data-damaged');
  if (verdict === undefined) throw new Error('the damage was not found');
  return verdict;
}

it('a member of a cluster is told to repair its database, not to restore a backup', async () => {
  const verdict = await verdictOf('stays');
  expect(verdict.title).toMatch(/^The database in .* is damaged$/);
  expect(verdict.next[0]?.text).toContain('it repairs its database from another member');
  expect(commandsOf(verdict).join()).not.toContain('snapshot restore');
});

it('a member whose peers were removed is told to restore a backup', async () => {
  const verdict = await verdictOf('is removed');
  expect(verdict.title).toMatch(/^No member can safely start/);
  expect(commandsOf(verdict).join()).toContain('snapshot restore');
});

it('a member that the log promotes keeps its peer URLs', () => {
  const known = new Map<bigint, Member>();
  const learn = (type: ConfChangeType, member: object) => {
    const context = Buffer.from(JSON.stringify({ id: 7, ...member }));
    learnChange(known, new Set(), { id: 0n, type, nodeId: 7n, context });
  };
  const peerUrls = ['http://10.0.0.7:2380'];
  learn(ConfChangeType.AddLearnerNode, { peerURLs: peerUrls, isLearner: true });
  learn(ConfChangeType.AddNode, { peerURLs: null, isPromote: true });
  expect(known.get(7n)).toMatchObject({ peerUrls, isLearner: false });
});

it('a member whose repair was interrupted is told to start again', async () => {
  const verdict = await verdictOf('stays', 1);
  expect(verdict.next[0]?.text).toContain('it repairs its database from another member');
});

it('a member that has used up its repairs is not told to start again', async () => {
  const verdict = await verdictOf('stays', MAX_REPAIRS);
  expect(verdict.title).toMatch(/^No member can safely start/);
  expect(verdict.evidence.join()).toContain('probably failing');
});

it('an empty database is no damage while the log has every entry', async () => {
  const directory = await makeTempDir();
  onTestFinished(() => directory.remove());
  const withClient = async (use: (client: Client) => Promise<unknown>) => {
    const etcd = await startEtcd({ storage: { directory: directory.path } });
    const client = new Client({ endpoints: [etcd.endpoint] });
    try {
      return await use(client);
    } finally {
      client.close();
      await etcd.stop();
    }
  };
  await withClient((client) => client.put('account', 'balance=1000'));
  writeFileSync(join(directory.path, 'member/snap/db.lmdb'), '');
  expect((await examineDirectory(nodeFs, { dataDirectory: directory.path })).damage).toEqual([]);
  const range = await withClient(({ kv }) => kv.range({ key: Buffer.from('account') }));
  expect(range).toMatchObject({ kvs: [{ value: Buffer.from('balance=1000') }] });
});
