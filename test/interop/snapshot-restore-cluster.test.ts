import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { ConfChange } from '../../src/protocol/proto/gen/raftpb/raft.js';
import type { Entry } from '../../src/raft/types.js';
import { readWal, WAL_BEGINNING } from '../../src/storage/wal/reader.js';
import { startEtcd } from '../../src/testing.js';
import { contentsOf, fillEtcd, withClient } from '../support/etcd-contents.js';
import { freePort } from '../support/loopback.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { isRealBefore } from '../support/real-programs.js';
import { runBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';
import {
  realRestore,
  refusesOurs,
  restore,
  unpackSnapshot,
  VERSIONS,
  withoutMembers,
} from './snapshot-restore.js';

/** Creates the names, ports and flags of three members. */
async function threeMembers() {
  const members = await Promise.all(
    ['m1', 'm2', 'm3'].map(async (name) => {
      const ports = { client: await freePort(), peer: await freePort() };
      return { name, ports, url: `http://127.0.0.1:${ports.peer}` };
    }),
  );
  const cluster = members.map(({ name, url }) => `${name}=${url}`).join();
  return members.map((member) => ({
    ...member,
    flags: [
      '--name',
      member.name,
      '--initial-cluster',
      cluster,
      '--initial-advertise-peer-urls',
      member.url,
      '--initial-cluster-token',
      'restored',
    ],
  }));
}

/** Encodes membership changes as releases before 3.7 do. 3.7 omits an id of 0. */
function inOneForm(entries: readonly Entry[]): Entry[] {
  return entries.map((entry) => {
    const change = ConfChange.decode(entry.data);
    const data = ConfChange.encode({ ...change, id: change.id ?? 0n }).finish();
    return { ...entry, data: Buffer.from(data) };
  });
}

describe.skipIf(!hasRealEtcd)('the members of a restored cluster', () => {
  it.each(VERSIONS)('get the log and snapshot that etcdctl writes (%s)', async (version) => {
    const directory = await tempDir();
    const path = await unpackSnapshot(version, directory);
    for (const { name, flags } of await threeMembers()) {
      const ours = join(directory, `${name}-ours`);
      const own = join(directory, `${name}-own`);
      const theirs = join(directory, `${name}-theirs`);
      await restore([path, ...flags, '--data-dir', ours, '--format', 'etcd']);
      await restore([path, ...flags, '--data-dir', own]);
      const { exitCode } = await realRestore([path, ...flags, '--data-dir', theirs]);
      expect(exitCode).toBe(0);
      const expected = await readWal(nodeFs, join(theirs, 'member/wal'), WAL_BEGINNING);
      const snapName = '0000000000000001-0000000000000003.snap';
      const snap = await readFile(join(theirs, 'member/snap', snapName));
      expect(await readdir(join(theirs, 'member/snap'))).toEqual([snapName, 'db']);
      for (const made of [ours, own]) {
        const { metadata, entries, hardState } = await readWal(
          nodeFs,
          join(made, 'member/wal'),
          WAL_BEGINNING,
        );
        expect({ metadata, entries: inOneForm(entries), hardState }).toEqual({
          metadata: expected.metadata,
          entries: inOneForm(expected.entries),
          hardState: expected.hardState,
        });
        const snapshot = await readFile(join(made, 'member/snap', snapName));
        // Since 3.6 the order of the members in this file is random.
        if (isRealBefore(6)) expect(snapshot.equals(snap)).toBe(true);
        expect(await readdir(join(made, 'member/wal'))).toEqual(
          await readdir(join(theirs, 'member/wal')),
        );
      }
    }
  });

  it.skipIf(refusesOurs)('are served as one cluster by three real etcds', async () => {
    const directory = await tempDir();
    const source = await startEtcd({ storage: 'disk' });
    onTestFinished(() => source.stop());
    await fillEtcd(source.endpoint);
    const before = await contentsOf(source.endpoint);
    const path = join(directory, 's.db');
    const argv = [`--endpoints=${source.endpoint}`, 'snapshot', 'save', path];
    expect((await runBinary('etcdctl', argv)).exitCode).toBe(0);
    const members = await threeMembers();
    for (const { name, flags } of members) {
      await restore([path, ...flags, '--data-dir', join(directory, name), '--format', 'etcd']);
    }
    const running = await Promise.all(
      members.map(({ name, ports }): Promise<RealEtcd> => {
        return startRealEtcd({ dataDir: join(directory, name), ports, flags: [`--name=${name}`] });
      }),
    );
    for (const each of running) onTestFinished(() => each.stop());
    for (const { endpoint } of running) {
      const after = await contentsOf(endpoint);
      expect(withoutMembers(after)).toEqual(withoutMembers(before));
      expect(after.members).toHaveLength(3);
    }
    const [first, , last] = running;
    const written = { key: Buffer.from('after'), value: Buffer.from('1') };
    await withClient(first?.endpoint ?? '', ({ kv }) => kv.put(written));
    const contents = await Promise.all(running.map(({ endpoint }) => contentsOf(endpoint)));
    expect(contents[1]).toEqual(contents[0]);
    expect(contents[2]).toEqual(contents[0]);
    const read = await withClient(last?.endpoint ?? '', ({ kv }) => kv.range({ key: written.key }));
    expect(read.kvs).toHaveLength(1);
  });
});
