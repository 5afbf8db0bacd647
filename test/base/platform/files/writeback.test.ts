import { describe, expect, it } from 'vitest';
import { WRITEBACK_BYTES, Writeback } from '../../../../src/base/platform/files/writeback.js';

function slowFile() {
  const syncs: { resolve: () => void; reject: (error: Error) => void }[] = [];
  const datasync = () => new Promise<void>((resolve, reject) => syncs.push({ resolve, reject }));
  return { syncs, writeback: new Writeback({ datasync, sync: async () => {} }) };
}

describe('writeback', () => {
  it('lets the writer go on during one sync, but not beyond the next', async () => {
    const { syncs, writeback } = slowFile();
    await writeback.wrote(WRITEBACK_BYTES);
    await writeback.wrote(WRITEBACK_BYTES - 1);
    const waiting = writeback.wrote(1).then(() => 'written');
    const later = new Promise((resolve) => setImmediate(resolve, 'waiting'));
    expect(await Promise.race([waiting, later])).toBe('waiting');
    syncs[0]?.resolve();
    expect(await waiting).toBe('written');
    expect(syncs).toHaveLength(2);
  });

  it('fails at the end if an earlier sync failed, although the last one would succeed', async () => {
    const { syncs, writeback } = slowFile();
    await writeback.wrote(WRITEBACK_BYTES);
    syncs[0]?.reject(new Error('EIO'));
    await writeback.settled();
    await expect(writeback.finish()).rejects.toThrow('EIO');
  });
});
