import { afterEach, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import type { FileHandle, OpenOptions } from '../../../src/base/platform/files/fs.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { planCluster } from '../../../src/member/bootstrap/new-member.js';
import { createLog } from '../../../src/member/bootstrap/open-log.js';
import type { LocalMember } from '../../../src/member/local-member.js';
import { PutRequest } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeConfChange } from '../../../src/raft/confchange/codec.js';
import { ConfChangeType } from '../../../src/raft/confchange/conf-change.js';
import { MemoryDisk } from '../../../src/storage/backend/memory.js';
import type { WalWriter } from '../../../src/storage/wal/writer.js';
import {
  type MemberDisks,
  newDisks,
  openInMemory,
  startMember,
} from '../../support/in-memory-member.js';
import { SimulatedFs } from '../../support/simulated-fs.js';

const running: LocalMember[] = [];

async function start(disks: MemberDisks): Promise<LocalMember> {
  const { member } = await startMember(disks);
  running.push(member);
  return member;
}

async function put(member: LocalMember, key: string): Promise<number> {
  const request = PutRequest.create({ key: Buffer.from(key), value: Buffer.from('v') });
  const { revision } = await member.propose('put', request, PutRequest.encode(request).finish());
  return revision;
}

/** Creates the log as the first start does, but without entries. */
async function makeLog({ fs }: MemberDisks, peerUrl = 'http://127.0.0.1:2380') {
  await fs.makeDirectory('/data/member/wal', { recursive: true, mode: 0o700 });
  const plan = planCluster({
    name: 'default',
    peerUrls: new Map([['default', [peerUrl]]]),
    advertisedPeerUrls: [peerUrl],
    token: 'etcd-cluster',
  });
  const wal: WalWriter = await createLog(
    {
      fs,
      directory: '/data/member/wal',
      clock: nodeClock,
      logger: silentLogger,
      unsafeNoFsync: false,
      segmentBytes: 256 * 1024,
    },
    plan,
  );
  return { plan, wal };
}

/** A file system that counts its open files. */
class CountedFs extends SimulatedFs {
  openFiles = 0;

  override async open(path: string, options: OpenOptions): Promise<FileHandle> {
    const file = await super.open(path, options);
    this.openFiles++;
    const { close } = file;
    file.close = async () => {
      await close.call(file);
      this.openFiles--;
    };
    return file;
  }
}

describe('an openMember call that fails', () => {
  it('closes all files, with and without existing data', async () => {
    const fs = new CountedFs();
    const disks = { fs, backend: new MemoryDisk() };
    const createTransport = (): never => {
      throw new Error('no such address');
    };
    await expect(openInMemory(disks, {}, { createTransport })).rejects.toThrow('no such address');
    expect(fs.openFiles).toBe(0);
    const { member } = await startMember(disks);
    expect(fs.openFiles).toBeGreaterThan(0);
    await member.stop();
    expect(fs.openFiles).toBe(0);
    await expect(openInMemory(disks, {}, { createTransport })).rejects.toThrow('no such address');
    expect(fs.openFiles).toBe(0);
  });
});

describe('openMember after a crash', () => {
  afterEach(async () => {
    for (const member of running.splice(0)) await member.stop();
  });

  it('starts as a new member if the log was created but never written to', async () => {
    const disks = newDisks();
    const { wal, plan } = await makeLog(disks);
    await wal.close();
    const first = await start(disks);
    expect(first.cluster.localMemberId).toBe(plan.memberId);
    expect(await put(first, 'k')).toBe(2);
    await first.stop();
    const second = await start(disks);
    expect(second.store.currentRevision).toBe(2);
    expect(second.cluster.members()).toHaveLength(1);
  });

  it('starts as a new member if the first write was interrupted between its entries and its hard state', async () => {
    const disks = newDisks();
    const { wal, plan } = await makeLog(disks);
    const entries = plan.peers.map(({ id, context }, position) => {
      const change = { id: 0n, type: ConfChangeType.AddNode, nodeId: id, context };
      return { ...encodeConfChange(change), term: 1, index: position + 1 };
    });
    await wal.save(undefined, entries);
    await wal.close();
    const first = await start(disks);
    expect(await put(first, 'k')).toBe(2);
    await first.stop();
    const second = await start(disks);
    expect(second.store.currentRevision).toBe(2);
    expect(second.cluster.members()).toHaveLength(1);
  });

  it('refuses an empty log that was created for another cluster', async () => {
    const disks = newDisks();
    const { wal } = await makeLog(disks, 'http://127.0.0.1:9999');
    await wal.close();
    await expect(start(disks)).rejects.toThrow('was made for another cluster');
  });

  it('replays the whole log into an empty backend', async () => {
    const disks = newDisks();
    const first = await start(disks);
    for (let i = 0; i < 300; i++) await put(first, `k${i}`);
    await first.stop();
    const second = await start({ fs: disks.fs, backend: new MemoryDisk() });
    await second.linearizableRead();
    expect(second.store.currentRevision).toBe(301);
    expect(second.cluster.members()).toHaveLength(1);
    expect(await put(second, 'more')).toBe(302);
  });

  it('refuses a backend without its log, because the entries of a new log would count as applied', async () => {
    const disks = newDisks();
    const first = await start(disks);
    await put(first, 'k');
    await first.stop();
    await disks.fs.removeTree('/data/member/wal');
    await expect(start(disks)).rejects.toThrow('is ahead of the log');
    // The refused start must not have created a log, which the next start would use.
    await expect(start(disks)).rejects.toThrow('is ahead of the log');
  });
});
