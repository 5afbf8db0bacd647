import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { hasChromium, startBrowser } from '../../support/browser.js';
import { startRealCluster } from '../../support/real-cluster.js';
import {
  hasRealEtcd,
  type RealEtcd,
  type RealEtcdOptions,
  startRealEtcd,
} from '../../support/real-etcd.js';
import { MAIN_RELEASE } from '../../support/real-programs.js';
import { tempDir } from '../../support/temp-dir.js';
import { type Ui, uiForTest } from '../../support/ui.js';

/** Makes the page believe that its tab is hidden or visible. Headless tabs are always visible. */
const visibility = (state: 'hidden' | 'visible') => `
  Object.defineProperty(document, 'visibilityState', { value: '${state}', configurable: true });
  Object.defineProperty(document, 'hidden', { value: ${state === 'hidden'}, configurable: true });
  document.dispatchEvent(new Event('visibilitychange', { bubbles: true }));`;

describe.skipIf(!hasChromium || !hasRealEtcd)('an open page beside a real etcd', () => {
  let browser: Browser;

  beforeAll(async () => {
    browser = await startBrowser();
  });

  afterAll(() => browser.close());

  async function open({ url }: Ui, view: string): Promise<Page> {
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const faults: string[] = [];
    page.on('pageerror', ({ message }) => faults.push(message));
    onTestFinished(async () => {
      await page.context().close();
      expect(faults).toEqual([]);
    });
    await page.goto(`${url}#/${view}`);
    return page;
  }

  async function start(options: RealEtcdOptions = {}): Promise<RealEtcd> {
    const flags = ['--election-timeout=100', '--heartbeat-interval=10', ...(options.flags ?? [])];
    const etcd = await startRealEtcd({ ...options, flags });
    onTestFinished(() => etcd.stop());
    return etcd;
  }

  /** Saves a snapshot. The result restores it with the same addresses, and so with the same ids. */
  async function saved(etcd: RealEtcd): Promise<() => Promise<RealEtcd>> {
    const directory = await tempDir();
    const [file, dataDir] = [join(directory, 'old.db'), join(directory, 'restored')];
    const peer = `http://127.0.0.1:${etcd.ports.peer}`;
    etcd.ctl(['snapshot', 'save', file]);
    const member = [`--initial-cluster=real=${peer}`, `--initial-advertise-peer-urls=${peer}`];
    const words = ['snapshot', 'restore', file, '--name=real', `--data-dir=${dataDir}`, ...member];
    execFileSync(MAIN_RELEASE.filesProgram, words, { stdio: 'pipe' });
    return async () => {
      await etcd.kill();
      return start({ dataDir, ports: etcd.ports });
    };
  }

  const textOf = (page: Page, selector: string) =>
    expect.poll(async () => (await page.locator(selector).allTextContents()).join('\n'));
  const dotOf = (page: Page) =>
    expect.poll(async () => ((await page.locator('.pulse.live').count()) > 0 ? 'green' : 'grey'));
  const STATES = '[aria-labelledby=members] .badge';

  it('shows the leader that stops, also if it is the only member that ui was given', async () => {
    const cluster = await startRealCluster(3);
    onTestFinished(() => cluster.stop());
    const leads = ({ ctl }: RealEtcd) => ctl(['endpoint', 'status']).includes(', true, false,');
    const at = cluster.members.findIndex(leads);
    const leader = cluster.members[at] as RealEtcd;
    for (const line of ['user add root:secret', 'user grant-role root root', 'auth enable'])
      leader.ctl(line.split(' '));
    const uiOf = (endpoints: string) => uiForTest(`--endpoints=${endpoints}`, '--user=root:secret');
    const [ofAll, ofOne, unopened] = await Promise.all([
      uiOf(cluster.endpoints),
      uiOf(leader.endpoint),
      uiOf(leader.endpoint),
    ]);
    const pages = await Promise.all([open(ofAll, 'health'), open(ofOne, 'health')]);
    for (const page of pages) await textOf(page, 'main').toContain('3 of 3 members');
    await leader.kill();
    for (const page of [...pages, await open(unopened, 'health')]) {
      await textOf(page, '.finding h3').toContain(`m${at}`);
      await expect
        .poll(async () => (await page.locator(STATES).allTextContents()).sort())
        .toEqual(['down', 'follower', 'leader']);
      await textOf(page, 'main').not.toContain('3 of 3 members');
    }
    await dotOf(pages[0]).toBe('green');
    await textOf(pages[1], '[role=alert]').toContain('The keys cannot be read');
    await dotOf(pages[1]).toBe('grey');
    // Only the user's request makes the members hash their keys again.
    await textOf(pages[0], 'main').toContain('The hashes are those of');
    await pages[0].getByRole('button', { name: 'Examine again' }).click();
    await textOf(pages[0], 'main').not.toContain('The hashes are those of');
  });

  it('shows the alarm of a full quota, and has no green dot until then', async () => {
    const etcd = await start({ flags: ['--quota-backend-bytes=1000000'] });
    const page = await open(await uiForTest(etcd.endpoint), 'health');
    await textOf(page, STATES).toBe('leader');
    await dotOf(page).toBe('green');
    const held = Promise.withResolvers<void>();
    await page.route('**/api/health?*', (route) => held.promise.then(() => route.continue()));
    using client = new Client({ endpoints: etcd.endpoint });
    await expect(client.put('/large', Buffer.alloc(1_100_000))).rejects.toThrow('space exceeded');
    await textOf(page, '.outdated').toContain('may be outdated');
    await dotOf(page).toBe('grey');
    held.resolve();
    await textOf(page, '.finding').toContain('NOSPACE');
    await dotOf(page).toBe('green');
  });

  it('shows that the database is nearly full, before any alarm', async () => {
    const etcd = await start({ flags: ['--quota-backend-bytes=10000000'] });
    const page = await open(await uiForTest(etcd.endpoint), 'health');
    await textOf(page, STATES).toBe('leader');
    using client = new Client({ endpoints: etcd.endpoint });
    for (let at = 0; at < 88; at++) await client.put(`/large/${at}`, Buffer.alloc(100_000));
    await textOf(page, '.finding').toContain('nearly full');
  });

  it('shows the changes of a restored cluster that has passed its old revision', async () => {
    const etcd = await start();
    etcd.ctl(['put', '/kept', '1']);
    const restore = await saved(etcd);
    for (const key of ['/lost', '/repeated']) etcd.ctl(['put', key, '1']);
    const ui = await uiForTest(etcd.endpoint);
    const page = await open(ui, 'changes');
    await textOf(page, '.rows .key').toBe('/repeated\n/lost\n/kept');
    await textOf(page, '.actions').toContain('/lost');
    // The page must not see the revision fall, which would give the restore away.
    await page.evaluate(visibility('hidden'));
    const restored = await restore();
    for (const key of ['/new', '/repeated', '/last']) restored.ctl(['put', key, '1']);
    await page.evaluate(visibility('visible'));
    await textOf(page, '.rows .key').toBe('/last\n/repeated\n/new\n/kept');
    await textOf(page, 'main').not.toContain('/lost');
    await page.locator('.row', { hasText: '/new' }).click();
    await textOf(page, '.detail .command').toMatch(/revert --rev=3 .* \/new/);
  });

  it('notices a restore that has dropped only a deletion, also outside of a prefix', async () => {
    const etcd = await start();
    for (const key of ['/a/kept', '/b/old']) etcd.ctl(['put', key, '1']);
    const restore = await saved(etcd);
    etcd.ctl(['del', '/b/old']);
    const [narrow, wide] = await Promise.all([uiForTest(etcd.endpoint), uiForTest(etcd.endpoint)]);
    const keysOf = async (ui: Ui, prefix?: string) =>
      (await ui.ask('changes', { prefix })).changes.map(({ key }) => key);
    expect(await keysOf(narrow, '/a/')).toEqual(['/a/kept']);
    expect(await keysOf(wide)).toEqual(['/b/old', '/b/old', '/a/kept']);
    (await restore()).ctl(['put', '/a/new', '1']);
    await expect.poll(() => keysOf(narrow, '/a/')).toEqual(['/a/new', '/a/kept']);
    await expect.poll(() => keysOf(wide)).toEqual(['/a/new', '/b/old', '/a/kept']);
  });

  it('joins an older snapshot with the restored cluster again', async () => {
    const etcd = await start();
    const file = join(await tempDir(), 'first.db');
    etcd.ctl(['put', '/kept', '1']);
    etcd.ctl(['snapshot', 'save', file]);
    const restore = await saved(etcd);
    etcd.ctl(['put', '/lost', '1']);
    const ui = await uiForTest(`--from=${etcd.endpoint}`, `--from=${file}`);
    const keys = async () => (await ui.ask('changes')).changes.map(({ key }) => key);
    expect(await keys()).toEqual(['/lost', '/kept']);
    (await restore()).ctl(['put', '/new', '1']);
    await expect.poll(keys).toEqual(['/new', '/kept']);
    expect(await ui.ask('overview')).toMatchObject({ history: 1, missing: [] });
    expect((await ui.stop()).exitCode).toBe(0);
  });

  it('brings its panes back after a restart, which it does not take for a restore', async () => {
    const etcd = await start();
    for (const key of ['/a/inside', '/b/other']) etcd.ctl(['put', key, 'first-value']);
    const ui = await uiForTest(etcd.endpoint, '--command-timeout=3s');
    const [keys, changes] = await Promise.all([open(ui, 'keys'), open(ui, 'changes')]);
    await textOf(keys, '.tree .key').toBe('/a/\n/b/');
    await textOf(changes, '.rows .key').toBe('/b/other\n/a/inside');
    await etcd.kill();
    await keys.getByRole('button', { name: /\/a\// }).click();
    await changes.locator('.row', { hasText: '/a/inside' }).click();
    await textOf(keys, '.level [role=alert]').toContain('refused');
    await textOf(changes, '.detail [role=alert]').toContain('refused');
    await dotOf(keys).toBe('grey');
    await start({ dataDir: etcd.dataDir, ports: etcd.ports });
    await textOf(keys, '.level .key').toBe('inside');
    await textOf(changes, '.diff .added').toContain('first-value');
    for (const page of [keys, changes]) {
      await textOf(page, '[role=alert]').toBe('');
      await dotOf(page).toBe('green');
    }
    expect((await ui.ask('overview')).history).toBe(0);
  });

  it('follows a deleted key, dates a search, and asks for nothing while hidden', async () => {
    const etcd = await start();
    const putAndDelete = (value: string): void => {
      etcd.ctl(['put', '/gone', value]);
      etcd.ctl(['del', '/gone']);
    };
    putAndDelete('older-value');
    const page = await open(await uiForTest(etcd.endpoint), 'keys?key=/gone&q=value');
    await textOf(page, '.diff .removed').toBe('-older-value');
    await textOf(page, '.listing h2').toBe('0 results');
    await dotOf(page).toBe('green');

    await page.evaluate(visibility('hidden'));
    const asked: string[] = [];
    await page.evaluate('new Promise((resolve) => setTimeout(resolve))');
    page.on('request', (request) => asked.push(request.url()));
    putAndDelete('newer-value');
    etcd.ctl(['put', '/found', 'a value']);
    // The time of two polls.
    await page.waitForTimeout(4000);
    expect(asked).toEqual([]);
    await page.evaluate(visibility('visible'));

    await textOf(page, '.detail .row .badge').toBe('deleted\ncreated\ndeleted\ncreated');
    await textOf(page, '.diff .removed').toBe('-newer-value');
    await textOf(page, '.detail .command').toContain('--rev=5');
    await textOf(page, '.listing .outdated').toMatch(/read \d+ s ago/);
    await dotOf(page).toBe('grey');
    expect(asked.filter((url) => url.includes('api/search'))).toEqual([]);
    await page.locator('.listing').getByRole('button', { name: 'Refresh' }).click();
    await textOf(page, '.listing h2').toBe('1 result');
    await dotOf(page).toBe('green');
  });
});
