import { readdir } from 'node:fs/promises';
import { deflateRawSync } from 'node:zlib';
import { Encrypter } from 'age-encryption';
import CRC32 from 'crc-32';
import { expect } from 'vitest';
import { Client } from '../../../src/client/client.js';
import BackupFollow from '../../../src/commands/backup/follow.js';
import BackupRun from '../../../src/commands/backup/run.js';
import SnapshotSave from '../../../src/commands/snapshot/save.js';
import { startEtcd } from '../../../src/testing.js';
import { parseSegment } from '../../../src/tools/backup/segments/segment.js';
import { runCommand } from '../../support/run-command.js';
import { stopCommands } from '../../support/stop-commands.js';
import { until } from '../../support/until.js';

/** Returns a zip archive with these files, compressed with deflate. */
export function zipOf(files: Record<string, Buffer>): Buffer {
  const local: Buffer[] = [];
  const central: Buffer[] = [];
  for (const [name, content] of Object.entries(files)) {
    const data = deflateRawSync(content);
    const sizes = [u32(CRC32.buf(content) >>> 0), u32(data.length), u32(content.length)];
    const shared = [u16(20), u16(0), u16(8), u32(0), ...sizes, u16(name.length), u16(0)];
    const place = [Buffer.alloc(10), u32(Buffer.concat(local).length)];
    central.push(Buffer.from('PK\x01\x02'), u16(20), ...shared, ...place, Buffer.from(name));
    local.push(Buffer.from('PK\x03\x04'), ...shared, Buffer.from(name), data);
  }
  const [entries, directory] = [Buffer.concat(local), Buffer.concat(central)];
  const count = u16(Object.keys(files).length);
  const end = [u32(0), count, count, u32(directory.length), u32(entries.length), u16(0)];
  return Buffer.concat([entries, directory, Buffer.from('PK\x05\x06'), ...end]);
}

/** Returns a Zstandard frame with uncompressed blocks. */
export function zstdOf(content: Buffer): Buffer {
  const parts: Buffer[] = [Buffer.of(0x28, 0xb5, 0x2f, 0xfd, 0, 0x38)];
  for (let at = 0; at < content.length; at += 10_000) {
    const block = content.subarray(at, at + 10_000);
    const isLast = at + block.length === content.length;
    parts.push(u32(block.length * 8 + Number(isLast)).subarray(0, 3), block);
  }
  return Buffer.concat(parts);
}

export async function ageOf(content: Buffer, recipient: string): Promise<Buffer> {
  const encrypter = new Encrypter();
  encrypter.addRecipient(recipient);
  return Buffer.from(await encrypter.encrypt(content));
}

function u16(value: number): Buffer {
  return u32(value).subarray(0, 2);
}

function u32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

/** Starts a server whose keys the test changes and backs up. */
export async function startBackedUp(options?: Parameters<typeof startEtcd>[0]) {
  return backedUp(await startEtcd(options));
}

export function backedUp(etcd: { readonly endpoint: string; stop(): Promise<unknown> }) {
  const client = new Client({ endpoints: [etcd.endpoint] });
  const endpoints = `--endpoints=${etcd.endpoint}`;
  const succeeds = async (running: ReturnType<typeof runCommand>) => {
    const { exitCode, stderr } = await running;
    expect(exitCode, stderr).toBe(0);
  };
  const put = async (key: string, value: string) =>
    (await client.kv.put({ key: Buffer.from(key), value: Buffer.from(value) })).header?.revision ??
    0;
  return {
    client,
    endpoints,
    put,
    del: (key: string) => client.kv.deleteRange({ key: Buffer.from(key) }),
    /** Makes another revision, and compacts the history up to it. */
    compact: async () => client.kv.compact({ revision: await put('/other', ''), physical: true }),
    save: (path: string) => succeeds(runCommand(SnapshotSave, [endpoints, path])),
    backUp: (to: string, ...flags: string[]) =>
      succeeds(runCommand(BackupRun, [endpoints, `--to=${to}`, ...flags])),
    /** Runs `backup follow` during `work`, which gets a function that waits for a revision. */
    async follow(to: string, work: (stored: (revision: number) => Promise<void>) => Promise<void>) {
      const following = runCommand(BackupFollow, [endpoints, `--to=${to}`, '--interval=10ms']);
      const names = () => readdir(to).catch((): string[] => []);
      await until('a backup is made', async () => (await names()).join().includes('.json'));
      const last = async () =>
        Math.max(
          ...(await names()).map((name) => parseSegment({ name, bytes: 0 })?.end.revision ?? 0),
        );
      await work((revision) =>
        until('the changes are stored', async () => (await last()) >= revision),
      );
      stopCommands();
      await succeeds(following);
    },
    async stop() {
      client.close();
      await etcd.stop();
    },
  };
}

export type BackedUp = Awaited<ReturnType<typeof startBackedUp>>;
