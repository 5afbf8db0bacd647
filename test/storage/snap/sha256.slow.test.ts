import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import {
  gainsFromThread,
  openSha256,
  Sha256Thread,
  THREAD_FROM_BYTES,
} from '../../../src/storage/snap/sha256.js';
import { binaryPath } from '../../support/binary.js';
import { runBinary } from '../../support/run-binary.js';
import { tempDir } from '../../support/temp-dir.js';
import { bboltImage } from '../../tools/files/support.js';

const program = new URL('../dist/storage/snap/sha256-worker.js', pathToFileURL(binaryPath('etcd')));
const script = (text: string) => new URL(`data:text/javascript,${encodeURIComponent(text)}`);
const sha256 = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest();
const KIB = 1024;
const DATA = Uint8Array.from({ length: 9000 * KIB }, (_, at) => (at ^ (at >> 11)) % 251);

async function open(bytes: number, url = program, logger = silentLogger) {
  const hash = await openSha256(bytes, url, logger);
  onTestFinished(() => hash.close());
  return hash;
}

describe('the hash of a snapshot', () => {
  it.each([
    ['nothing', 0, 1],
    ['blocks that do not divide a slot', DATA.length, 28 * KIB],
    ['data that ends with a slot', 4096 * KIB, 64 * KIB],
    ['one part that is larger than the ring', DATA.length, DATA.length],
  ])('is right on a thread for %s', async (_name, length, step) => {
    const hash = await Sha256Thread.start(program);
    onTestFinished(() => hash.close());
    const data = DATA.subarray(0, length);
    for (let at = 0; at < length; at += step) await hash.update(data.subarray(at, at + step));
    expect(await hash.digest()).toEqual(sha256(data));
  });

  it('is right for parts of a file, which the thread reads itself, between other bytes', async () => {
    const path = join(await tempDir(), 'file');
    await writeFile(path, DATA);
    const file = await nodeFs.open(path, { read: true });
    const hash = await Sha256Thread.start(program);
    onTestFinished(async () => {
      await hash.close();
      await file.close();
    });
    await hash.update(DATA.subarray(0, 5));
    await hash.updateFromFile(file, 5, 300 * KIB);
    await hash.updateFromFile(file, 300 * KIB, DATA.length - 7);
    await hash.update(DATA.subarray(-7));
    expect(await hash.digest()).toEqual(sha256(DATA));
  });

  it('gets a thread only for large data, and only one at a time', async () => {
    const hasCores = availableParallelism() > 1;
    expect(await open(THREAD_FROM_BYTES - 1)).not.toBeInstanceOf(Sha256Thread);
    const first = await open(THREAD_FROM_BYTES);
    expect(first instanceof Sha256Thread).toBe(hasCores);
    expect(await open(THREAD_FROM_BYTES)).not.toBeInstanceOf(Sha256Thread);
    await first.close();
    expect((await open(THREAD_FROM_BYTES)) instanceof Sha256Thread).toBe(hasCores);
  });

  it.each([
    [2, 400_000, true],
    [2, 1_500_000, false],
    [4, 1_500_000, true],
  ])('with %d cores and %d bytes per ms gains from a thread: %s', (cores, speed, gains) => {
    expect(gainsFromThread(cores, () => speed)).toBe(gains);
  });

  it('is computed on the main thread, with a warning, if the thread cannot start', async () => {
    const warnings: unknown[] = [];
    const logger = Object.create(silentLogger);
    logger.warn = (_message: string, fields: unknown) => warnings.push(fields);
    const hash = await open(THREAD_FROM_BYTES, script('throw new Error("broken")'), logger);
    await hash.update(DATA);
    expect(await hash.digest()).toEqual(sha256(DATA));
    expect(warnings).toEqual(availableParallelism() > 1 ? [{ error: 'broken' }] : []);
  });

  it('fails instead of waiting if the thread ends early', async () => {
    const hash = await Sha256Thread.start(
      script('import { parentPort } from "node:worker_threads"; parentPort.postMessage(undefined)'),
    );
    await expect(hash.update(DATA)).rejects.toThrow('the thread for the hash has ended');
    await expect(hash.digest()).rejects.toThrow('the thread for the hash has ended');
  });
});

it('a command finds the wrong hash of a snapshot that is large enough for a thread', async () => {
  const image = bboltImage({ meta: [[Buffer.from('key'), Buffer.alloc(THREAD_FROM_BYTES, 1)]] });
  const path = join(await tempDir(), 'snapshot.db');
  const status = async (hash: Buffer) => {
    await writeFile(path, [image, hash]);
    return runBinary('etcdutl', ['snapshot', 'status', path]);
  };
  expect((await status(sha256(image))).exitCode).toBe(0);
  const wrong = await status(Buffer.alloc(32));
  expect(wrong.exitCode).toBe(1);
  expect(String(wrong.stderr)).toContain(`got [${[...sha256(image)].join(' ')}]`);
});
