import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { prefixRange } from '../../../src/base/key-range.js';
import { bytesText, numberText } from '../../../src/cli/ui/page/text.js';
import { Permission } from '../../../src/protocol/proto/gen/authpb/auth.js';
import { hasChromium, startBrowser } from '../../support/browser.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { hasRealEtcd } from '../../support/real-etcd.js';
import { runBinary } from '../../support/run-binary.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { startUi, type Ui, uiForTest } from '../../support/ui.js';
import { mockBucket } from '../../tools/backup/s3/mock-bucket.js';
import { dataDu, etcdForTest, type Sizes, sumOf } from './space-support.js';

const MEGABYTE = 'x'.repeat(1_000_000);

describe.skipIf(!hasChromium || !hasRealEtcd)('the view Space', () => {
  let browser: Browser;

  beforeAll(async () => {
    browser = await startBrowser();
  });

  afterAll(() => browser.close());

  async function open({ url }: Ui, view: string): Promise<Page> {
    const page = await browser.newPage();
    page.setDefaultTimeout(PATIENCE_MILLIS);
    const faults: string[] = [];
    page.on('pageerror', ({ message }) => faults.push(message));
    onTestFinished(async () => {
      await page.context().close();
      expect(faults).toEqual([]);
    });
    await page.goto(`${url}#/${view}`);
    return page;
  }

  const textsOf = (page: Page, selector: string) =>
    expect.poll(() => page.locator(selector).allTextContents());
  const namesOn = (page: Page) => textsOf(page, 'tbody .key');

  /** Returns the first figures of the page, or the cells of a row. */
  function shown({ keys, live, history }: Sizes, withHistory = true): string[] {
    return [numberText(keys), bytesText(live), ...(withHistory ? [bytesText(history)] : [])];
  }

  const figuresOn = (page: Page) => textsOf(page, '.figures div:nth-child(-n + 3) dd');

  it('counts all 3,001 keys of a prefix, and shows the large last one first', async () => {
    const { client, endpoint, fill } = await etcdForTest();
    await fill('/flat/', 3000, 'x'.repeat(100));
    await client.put('/flat/last', 'x'.repeat(900_000));
    const { total } = await dataDu(endpoint, '/flat/');
    const page = await open(await uiForTest(endpoint), 'space?prefix=/flat/');
    await figuresOn(page).toEqual(shown({ ...total, keys: 3001 }, false));
    await textsOf(page, 'tbody tr:first-child .key').toEqual(['last']);
    await page.getByRole('link', { name: 'Add the history' }).click();
    await figuresOn(page).toEqual(shown(total));
    await textsOf(page, 'tbody tr:first-child .key').toEqual(['last']);
  });

  it('shows the history by key, and new sizes after recover-space and a reload', async () => {
    const { client, endpoint } = await etcdForTest();
    for (let version = 0; version < 14; version++) await client.put('/only/hot', MEGABYTE);
    for (let version = 0; version < 3; version++) await client.put('/only/gone', MEGABYTE);
    await client.delete('/only/gone');
    // With these, the database stays too large to be measured again unasked.
    for (let key = 0; key < 21; key++) await client.put(`/large/${key}`, MEGABYTE);
    const { total, rows } = await dataDu(endpoint, '/only/', '--by=key');
    expect(bytesText(total.history)).toBe('16 MB');
    const page = await open(await uiForTest(endpoint), 'space?prefix=/only/');
    await page.getByRole('link', { name: 'Add the history' }).click();
    await figuresOn(page).toEqual(shown(total));
    await textsOf(page, 'tbody td').toEqual(
      [...rows].flatMap(([key, sizes]) => [key.slice('/only/'.length), ...shown(sizes)]),
    );

    const recover = ['maintain', 'recover-space', '--yes', `--endpoints=${endpoint}`];
    expect(await runBinary('etcdkit', recover)).toMatchObject({ exitCode: 0 });
    await page.getByText('may be outdated').waitFor();
    await page.reload();
    const after = await dataDu(endpoint, '/only/');
    await figuresOn(page).toEqual(shown({ ...after.total, history: 0 }));
    await textsOf(page, '.figures div:nth-child(4) dd').toEqual([bytesText(after.file.bytes)]);
  });

  it('shows the age of a large measurement, and repeats it only on request', async () => {
    const { client, endpoint } = await etcdForTest();
    for (let version = 0; version < 21; version++) await client.put('hot', MEGABYTE);
    const page = await open(await uiForTest(endpoint), 'space?history=1');
    await namesOn(page).toEqual(['hot']);
    await client.put('new', '');
    await page.getByText(/This was read \d+ s ago, and may be outdated/).waitFor();
    await page.waitForResponse(/api\/space/);
    await namesOn(page).toEqual(['hot']);
    await page.getByRole('button', { name: 'Refresh' }).click();
    await namesOn(page).toEqual(['hot', 'new']);
  });

  it("follows an empty etcd, with and without its history, and a running member's directory", async () => {
    const { client, endpoint, dataDir } = await etcdForTest();
    const [cluster, directory] = await Promise.all([uiForTest(endpoint), uiForTest(dataDir)]);
    const pages = await Promise.all([
      open(cluster, 'space'),
      open(cluster, 'space?history=1'),
      open(directory, 'space'),
    ]);
    for (const page of pages) await page.getByText('No keys.').waitFor();
    await client.put('first', 'the larger value');
    for (const page of pages) await namesOn(page).toEqual(['first']);
    await client.put('second', '');
    for (const page of pages) await namesOn(page).toEqual(['first', 'second']);
  });

  it('has the last writes of a killed member, which only its WAL has', async () => {
    const etcd = await etcdForTest('--backend-batch-interval=1h');
    await etcd.client.put('stored', 'the largest value');
    const snapshot = join(await tempDir(), 'snapshot.db');
    etcd.ctl(['snapshot', 'save', snapshot]);
    await etcd.client.put('logged', 'a value');
    await etcd.client.put('last', '');
    await etcd.kill();
    const stored = await dataDu(join(etcd.dataDir, 'member/snap/db'));
    expect(stored.total.keys).toBe(1);
    const ui = await uiForTest(etcd.dataDir);
    const page = await open(ui, 'keys');
    await textsOf(page, '.tree .key').toEqual(['last', 'logged', 'stored']);
    await page.getByRole('link', { name: 'Space', exact: true }).click();
    await namesOn(page).toEqual(['stored', 'logged', 'last']);
    await page.getByText('only in the WAL').waitFor();
    expect((await ui.ask('space')).file).toEqual(stored.file);
    // Of several sources, the one with the latest state is measured.
    const joined = await uiForTest(`--from=${snapshot}`, `--from=${etcd.dataDir}`);
    expect((await joined.ask('space')).entries).toEqual((await ui.ask('space')).entries);
  });

  it('shows current values to a user who may not fetch a snapshot, and says why', async () => {
    const { client, endpoint } = await etcdForTest();
    for (const key of ['/app/a', '/other']) await client.put(key, 'value');
    const { auth } = client;
    await auth.roleAdd('reader');
    await auth.roleGrantPermission('reader', Permission.create(prefixRange(Buffer.from('/app/'))));
    for (const name of ['root', 'reader']) {
      await auth.userAdd({ name, password: 'the-password' });
      await auth.userGrantRole(name, name);
    }
    await auth.enable();
    const ui = await uiForTest(endpoint, '--user=reader:the-password', '--prefix=/app/');
    const page = await open(ui, 'space?history=1');
    await page.getByText(/The history cannot be measured: .*permission denied/).waitFor();
    await page.getByRole('button', { name: 'Try again' }).waitFor();
    await namesOn(page).toEqual(['a']);
  });

  it('shows the backups in a bucket', async () => {
    const [{ client, endpoint }, { location }] = await Promise.all([etcdForTest(), mockBucket()]);
    const environment = {
      HOME: await tempDir(),
      AWS_ACCESS_KEY_ID: 'id',
      AWS_SECRET_ACCESS_KEY: 'secret',
      AWS_EC2_METADATA_DISABLED: 'true',
    };
    for (const value of ['before', 'after']) {
      await client.put(`/app/${value}`, value);
      await client.put('/app/config', value);
      const backUp = ['backup', 'run', `--endpoints=${endpoint}`, `--to=${location}`];
      expect(await runBinary('etcdkit', backUp, { environment })).toMatchObject({ exitCode: 0 });
    }
    const ui = await startUi([`--from=${location}`], { environment });
    onTestFinished(async () => void (await ui.stop()));
    const page = await open(ui, 'space?prefix=/app/');
    await figuresOn(page).toEqual(shown((await dataDu(endpoint)).total));
    await namesOn(page).toEqual(['config', 'before', 'after']);
    await page.getByRole('link', { name: 'config' }).click();
    await textsOf(page, '.value').toEqual([expect.stringContaining('after')]);
    await page.getByRole('link', { name: 'Changes', exact: true }).click();
    await page.getByRole('link', { name: /changed \/app\/config/ }).waitFor();
  });
});

describe.skipIf(!hasRealEtcd)('the sizes of Space', () => {
  it.each(scaledSeeds(1))('equal those of data du at every depth, with seed %i', async (seed) => {
    const { client, endpoint, dataDir, fill, terminate } = await etcdForTest();
    const random = seededRandom(seed);
    const parts = ['a', 'b', 'ab', ''];
    const keyOf = (length: number): string =>
      `${Array.from({ length }, () => parts[random.integer(parts.length)]).join('/')}`;
    const keys = Array.from({ length: 80 }, (_, at) => keyOf(1 + (at % 12)) || '/');
    const { ID } = await client.lease.grant({ TTL: 3600 });
    await fill('a/wide/', 60, 'x');
    for (let step = 0; step < 300; step++) {
      const key = keys[random.integer(keys.length)] as string;
      const value = random.bytes(random.integer(2 ** random.integer(16)));
      if (random.integer(5) === 0) await client.delete(key);
      else await client.kv.put({ key, value, lease: random.integer(4) === 0 ? ID : 0n });
      if (step === 100) await client.kv.compact({ revision: 50, physical: true });
    }
    const byKey = await dataDu(endpoint, '--by=key', '--limit=0');
    const byDepth = [];
    for (let depth = 1; depth <= 12; depth++)
      byDepth.push(await dataDu(endpoint, `--depth=${depth}`));
    const levels = [byKey, ...byDepth];
    const prefixes = new Set(['', 'a/wi', ...byDepth.flatMap(({ rows }) => [...rows.keys()])]);

    async function compare(ui: Ui, history: string | undefined): Promise<void> {
      const counted = (sizes: Sizes) => ({ ...sizes, history: history ? sizes.history : 0 });
      const below = (prefix: string, { rows } = byKey): Sizes =>
        counted(
          sumOf([...rows].flatMap(([name, sizes]) => (name.startsWith(prefix) ? sizes : []))),
        );
      for (const prefix of prefixes) {
        const { entries, file } = await ui.ask('space', { prefix, history });
        for (const level of levels.filter(({ rows }) => rows === byKey.rows || rows.has(prefix)))
          expect(sumOf(entries), prefix).toEqual(below(prefix, level));
        for (const entry of entries.flatMap((each) => [each, ...(each.children ?? [])])) {
          if (entry.isRest) continue;
          const { name, isDirectory } = entry;
          const expected = isDirectory ? below(name) : counted(byKey.rows.get(name) as Sizes);
          expect(sumOf([entry]), name).toEqual(expected);
        }
        expect(file?.usedBytes).toBe(history && byKey.file.usedBytes);
      }
    }

    const cluster = await uiForTest(endpoint);
    await compare(cluster, undefined);
    await compare(cluster, '1');
    await terminate();
    await compare(await uiForTest(dataDir), '1');
  });
});
