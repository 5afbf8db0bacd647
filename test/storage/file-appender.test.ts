import { expect, it } from 'vitest';
import { WRITEBACK_BYTES } from '../../src/base/platform/files/writeback.js';
import { FileAppender } from '../../src/storage/file-appender.js';

const PART = Buffer.alloc(WRITEBACK_BYTES);

it('reports an early sync that failed, although a later one would succeed', async () => {
  const results = [new Error('the disk is gone')];
  const datasync = async () => {
    if (results.length > 0) throw results.shift();
  };
  const appender = new FileAppender({ write: async () => {}, datasync }, { syncsEarly: true });
  for (let count = 0; count < 3; count++) await appender.append(PART);
  await expect(appender.finish()).rejects.toThrow('the disk is gone');
});

it('goes on writing while the disk syncs, and tells only of bytes that are written', async () => {
  const events: string[] = [];
  const file = {
    write: async (_buffers: unknown, position: number) =>
      void events.push(`write ${position / PART.length}`),
    datasync: () => new Promise<void>(() => events.push('sync')),
  };
  const onWritten = (bytes: number) => events.push(`has ${bytes / PART.length}`);
  const appender = new FileAppender(file, { syncsEarly: true, onWritten });
  for (let count = 0; count < 2; count++) await appender.append(PART);
  await appender.flush();
  expect(events).toEqual(['write 0', 'has 1', 'sync', 'write 1', 'has 2']);
});

it('collects small parts until a flush, and syncs early only on request and after much', async () => {
  for (const syncsEarly of [false, true]) {
    const events: unknown[] = [];
    const file = {
      write: async (buffers: readonly unknown[]) => void events.push(buffers.length),
      datasync: async () => void events.push('sync'),
    };
    const appender = new FileAppender(file, { syncsEarly });
    for (const parts of [[Buffer.of(1), Buffer.of(2)], [], [PART], [Buffer.of(3)], [PART]]) {
      for (const part of parts) await appender.append(part);
      await appender.finish();
    }
    expect(events).toEqual(syncsEarly ? [2, 1, 'sync', 1, 1, 'sync'] : [2, 1, 1, 1]);
  }
});

it('is settled only when the last write and its sync have ended', async () => {
  let ended = 0;
  const slowly = () => new Promise(setImmediate).then(() => void ended++);
  const appender = new FileAppender({ write: slowly, datasync: slowly }, { syncsEarly: true });
  await appender.append(PART);
  await appender.settled();
  expect(ended).toBe(2);
});

it('writes as soon as it has a mebibyte, each time', async () => {
  const positions: number[] = [];
  const write = async (_buffers: unknown, position: number) => void positions.push(position);
  const appender = new FileAppender({ write, datasync: async () => {} });
  for (let count = 0; count < 5; count++) await appender.append(PART.subarray(0, 2 ** 19));
  expect(positions).toEqual([0, 2 ** 20]);
});
