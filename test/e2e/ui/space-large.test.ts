import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasRealEtcd } from '../../support/real-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { startUi, uiForTest } from '../../support/ui.js';
import { dataDu, etcdForTest, sumOf } from './space-support.js';

describe.skipIf(!hasRealEtcd)('the sizes of Space', () => {
  it('add up for more keys than it can list or hold, with one snapshot at a time', async () => {
    const { client, endpoint, fill } = await etcdForTest();
    await fill('/app/flat/', 110_000, 'x');
    await client.put('/app/flat/last', 'x'.repeat(900_000));
    await fill('/app/few/', 3, 'x');
    const TMPDIR = await tempDir();
    const ui = await startUi([endpoint], { environment: { TMPDIR } });
    onTestFinished(async () => void (await ui.stop()));

    const listed = await ui.ask('space', { prefix: '/app/flat/' });
    expect(sumOf(listed.entries).keys).toBe(110_001);
    expect(listed.entries.at(-1)).toMatchObject({ isRest: true, isEstimate: true });
    expect(listed.notes.join()).toMatch(
      /last 70001 keys were counted but not read.*Add the history/,
    );

    for (const prefix of ['', '/app/', '/app/few/', '/app/flat/']) {
      const { entries } = await ui.ask('space', { prefix, history: '1' });
      expect(sumOf(entries), prefix).toEqual((await dataDu(endpoint, prefix || '/')).total);
    }
    await client.put('/app/flat/new', 'x'.repeat(500_000));
    const { entries, notes } = await ui.ask('space', { prefix: '/app/flat/', history: '1' });
    expect(entries.slice(0, 2).map(({ name }) => name)).toEqual([
      '/app/flat/last',
      '/app/flat/new',
    ]);
    expect(notes.join()).toContain('the total is exact');
    const files = await readdir(TMPDIR, { recursive: true });
    expect(files.filter((name) => name.endsWith('snapshot.db'))).toHaveLength(1);
    await ui.stop();
    expect((await readdir(TMPDIR)).filter((name) => name.startsWith('etcdkit'))).toEqual([]);
  });

  it('are those of the current values if there is no database, and say so', async () => {
    const { endpoint, dataDir, fill, terminate } = await etcdForTest();
    await fill('/app/', 3, 'x');
    const { total } = await dataDu(endpoint);
    await terminate();
    await rm(join(dataDir, 'member/snap/db'));
    const { entries, notes } = await (await uiForTest(dataDir)).ask('space');
    expect(sumOf(entries)).toEqual(total);
    expect(notes).toEqual([`The history cannot be measured: ${dataDir} has no database`]);
  });

  it('are those of what is left of a damaged file, without sizes of the file', async () => {
    const { fill, ctl } = await etcdForTest();
    await fill('/app/', 1000, 'x'.repeat(100));
    const path = join(await tempDir(), 'snapshot.db');
    ctl(['snapshot', 'save', path]);
    const bytes = await readFile(path);
    const page = Math.floor(bytes.indexOf('/app/000500') / 4096) * 4096;
    await writeFile(path, bytes.fill(0, page, page + 4096));
    const ui = await uiForTest(path);
    const { entries, file, notes } = await ui.ask('space');
    expect(sumOf(entries).keys).toBe((await ui.ask('level')).entries[0]?.keys);
    expect(file).toBeUndefined();
    expect(notes.join()).toContain(`${path} is damaged`);
  });
});
