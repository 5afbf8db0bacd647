import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { operation } from '../../../src/client/transactions.js';
import { type BackedUp, backedUp } from '../../commands/sources/support.js';
import { binaryPath } from '../../support/binary.js';
import { hasChromium, startBrowser } from '../../support/browser.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runBinary } from '../../support/run-binary.js';
import { tempDir } from '../../support/temp-dir.js';
import { startUi, type Ui, uiForTest } from '../../support/ui.js';

const MEGABYTE = 1_000_000;

describe.skipIf(!hasChromium || !hasRealEtcd)('keys, values and changes of a real etcd', () => {
  let browser: Browser;
  let server: BackedUp;
  let ui: Ui;

  beforeAll(async () => {
    const starting = startRealEtcd({ flags: ['--max-txn-ops=5000'] }).then(backedUp);
    [browser, server] = await Promise.all([startBrowser(), starting]);
    ui = await startUi([server.endpoints]);
  });

  afterAll(async () => {
    await browser.close();
    await ui.stop();
    await server.stop();
  });

  /** Opens a view on a desktop. The test fails if the page throws. */
  async function open(view: string, { url } = ui): Promise<Page> {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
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

  /** Writes values, and opens the last change once the page's server knows of it. */
  async function openChange(key: string, ...values: string[]): Promise<Page> {
    let rev = 0;
    for (const value of values) rev = await server.put(key, value);
    await expect.poll(async () => (await ui.ask('overview')).revisions?.current).toBe(rev);
    return open(`keys?key=${key}&rev=${rev}`);
  }

  const textOf = (page: Page, selector: string) =>
    expect.poll(async () => (await page.locator(selector).allTextContents()).join('\n'));
  const printed = async (...argv: string[]) =>
    (await runBinary('etcdkit', [...argv, server.endpoints])).stdout.toString();

  it('shows JSON with a full-width or no-break space as text, as history does', async () => {
    const json = (replicas: number) => ({ name: '山田\u3000太郎', price: '5\u00a0€', replicas });
    const page = await openChange('/text/spaces', ...[2, 5].map((n) => JSON.stringify(json(n))));
    await textOf(page, '.value').toBe(JSON.stringify(json(5), undefined, 2));
    await textOf(page, '[aria-expanded=true] .field').toBe('replicas: 2 → 5');
    await textOf(page, '.diff .added').toBe('+  "replicas": 5');
    expect(await printed('history', '/text/spaces')).toContain(`+${JSON.stringify(json(5))}`);
  });

  it('has all of a value of 1 MB, and shows a change at its end', async () => {
    const start = 'x'.repeat(MEGABYTE);
    const page = await openChange('/large/line', `${start} old`, `${start} new`);
    await textOf(page, '[aria-expanded=true] .field').toMatch(/^…x+ old → …x+ new$/);
    await textOf(page, '.diff mark').toBe('old\nnew');
    await page.locator('.diff .added mark').scrollIntoViewIfNeeded();
    expect((await page.locator('.diff').boundingBox())?.height).toBeLessThan(300);
    expect((await page.locator('.value').textContent()) === `${start} new`).toBe(true);
    await page.locator('.value').selectText();
    expect((await page.evaluate('String(getSelection())')) === `${start} new`).toBe(true);
    await page.locator('.diff .added').getByRole('button').click();
    await expect
      .poll(async () => (await page.locator('.diff .added').textContent()) === `+${start} new`)
      .toBe(true);
  });

  it('has all lines of a long value, and of its creation', async () => {
    const lines = Array.from({ length: 6000 }, (_, at) => `line ${at + 1}`);
    const page = await openChange('/large/lines', lines.join('\n'));
    await textOf(page, '.value').toBe(lines.join('\n'));
    await page.locator('.value > :last-child').scrollIntoViewIfNeeded();
    await expect.poll(() => page.locator('.value > :last-child').innerText()).toMatch(/line 6000$/);
    await page.locator('.diff > button').click();
    await textOf(page, '.diff > :last-child').toMatch(/\n\+line 6000$/);
  });

  it('shows an added final newline, as history does', async () => {
    const page = await openChange('/text/newline', 'value', 'value\n');
    await textOf(page, '[aria-expanded=true] .field').toBe('"value" → "value\\n"');
    const diff = ['-value', '\\ No newline at end of file', '+value'];
    await textOf(page, '.diff .line').toBe(diff.join('\n'));
    expect(await printed('history', '/text/newline')).toContain(diff.join('\n    '));
  });

  it('finds what it shows: indented JSON, and the YAML of an object', async () => {
    const spec = { containers: [{ name: 'web', env: [{ name: 'PORT', value: '8080' }] }] };
    await server.put('/registry/pods/a/web', jsonObject('v1', 'Pod', { spec }));
    await server.put('/search/list', '[{"size":7,"a":1}]');
    await server.put('/search/other', '{"replicas":6,"note":"5"}');
    const page = await openChange('/search/wanted', '{"replicas":5,"image":"web"}');
    await textOf(page, '.value').toContain('"replicas": 5');
    const search = async (text: string) => {
      await page.getByRole('searchbox').fill(text);
      await page.keyboard.press('Enter');
    };
    await search('"replicas": 5');
    await textOf(page, '.listing .about').toMatch(/^\/search\/wanted"replicas": 5,(\n\/text.*)?$/);
    await search('"size": 7,');
    await textOf(page, '.listing .key').toBe('/search/list');
    await search('"replicas":6');
    await textOf(page, '.listing .key').toBe('/search/other');
    await search('value: "8080"');
    await textOf(page, '.listing .key').toBe('/registry/pods/a/web');
    await search('"replicas": "5"');
    await textOf(page, '.listing h2').toBe('0 results');
  });

  it('closes a change on a desktop, and keeps the focus where the keyboard was', async () => {
    await server.put('/registry/pods/shop/a', jsonObject('v1', 'Pod'));
    const page = await open('changes?prefix=/registry/pods/shop/');
    const row = page.locator('ol .row').first();
    for (const close of ['Enter', 'Escape']) {
      await row.press('Enter');
      await page.getByRole('link', { name: 'Close' }).press(close);
      await page.getByRole('region', { name: 'Actions' }).waitFor();
      await textOf(page, '.row:focus').toContain('/registry/pods/shop/a');
    }
    await page.getByLabel('Namespace').fill('shop');
    await page.keyboard.press('Enter');
    await page.waitForURL(/namespace=shop/);
    await row.waitFor();
    expect(await page.locator('input:focus').inputValue()).toBe('shop');
    await page.goBack();
    await expect.poll(() => page.getByLabel('Namespace').inputValue()).toBe('');
    // This link vanishes when it is followed.
    await page.goto(`${ui.url}#/keys?q=shop`);
    await page.getByRole('link', { name: 'Back to the tree' }).press('Enter');
    await page.locator('.tree .row').first().waitFor();
    await page.keyboard.press('Tab');
    await page.locator('.tree .row:focus').waitFor();
  });

  it('suggests no flag of grep, and no time where there are none', async () => {
    const page = await open('changes');
    await textOf(page, '.coverage').toContain('This source has no timestamps');
    await textOf(page, 'select option:enabled').toBe('Newest changes\nAll history');
    await page.goto(`${ui.url}#/keys?q=%28&regexp=1`);
    await textOf(page, '[role=alert]').toMatch(/Turn off "Regular expression"[^-]*$/);
    await page.getByLabel('Regular expression').uncheck();
    const at = page.getByLabel('At', { exact: true });
    await expect.poll(() => at.getAttribute('placeholder')).toBe('now or a revision');
    await at.fill('now');
    await at.press('Enter');
    await textOf(page, '.listing h2').toMatch(/results?$/);
    await at.fill('soon');
    await at.press('Enter');
    await textOf(page, '[role=alert]').toMatch(/^this source has no times/);
  });

  it('selects the 4,321st key of a folder after a reload, and still lists all others', async () => {
    const names = Array.from({ length: 4600 }, (_, at) => `k${String(at + 1).padStart(4, '0')}`);
    const keys = [...names, 'sub/a', 'sub/b'].map((name) => `/many/${name}`);
    await server.client.kv.txn({ success: keys.map((key) => operation.put({ key, value: '1' })) });
    const page = await open('keys?key=/many/k4321');
    await page.reload();
    const selected = '.tree [aria-current=true] .key';
    await textOf(page, selected).toBe('k4321');
    const { y = -1 } = (await page.locator(selected).boundingBox()) ?? {};
    expect(y > 0 && y < 900, `at ${y}`).toBe(true);
    await page.getByRole('link', { name: /^k4323/ }).press('Enter');
    await textOf(page, `${selected}, .tree :focus .key`).toBe('k4323');
    await page.getByRole('button', { name: 'More keys' }).first().press('Enter');
    await textOf(page, '.tree :focus .key').toBe('k0201');
    // A link to a key in a folder, and one to a key just before those that are listed.
    await page.goto(`${ui.url}#/keys?key=/many/sub/b`);
    await textOf(page, selected).toBe('b');
    await page.goto(`${ui.url}#/keys?key=/many/k4300`);
    await textOf(page, selected).toBe('k4300');
    await textOf(page, '.tree .level .key').toBe(
      [...names.slice(0, 400), ...names.slice(4299, 4520), 'sub/', 'a', 'b'].join('\n'),
    );
  });

  // This comes last, because it compacts the history.
  it('restores a key that was deleted between two backups', async () => {
    const { put, del, compact, backUp, client, endpoints } = server;
    const [cwd, backups] = await Promise.all([tempDir(), tempDir()]);
    await symlink(binaryPath('etcdkit'), join(cwd, 'etcdkit'));
    const cluster = endpoints.replace('--endpoints=', 'http://');
    const sources = { '/lost/a': [backups], '/lost/b': [cluster, backups] };
    await client.kv.deleteRange({ key: '/', rangeEnd: '0' });
    await compact();
    for (const key of Object.keys(sources)) await put(key, 'wanted');
    await backUp(backups);
    for (const key of Object.keys(sources)) await del(key);
    await compact();
    await put('/other', 'later');
    await backUp(backups);
    for (const [key, names] of Object.entries(sources)) {
      const argv = names.map((name) => `--from=${name}`);
      const page = await open(`keys?key=${key}`, await uiForTest(endpoints, ...argv));
      await textOf(page, '.diff .removed').toBe('-wanted');
      await page.getByRole('link', { name: /^Search the history before/ }).click();
      await textOf(page, '.detail .row .badge').toBe('deleted\ncreated');
      await textOf(page, '.diff .removed').toBe('-wanted');
      // Backups have times.
      const at = page.getByLabel('At', { exact: true });
      await expect.poll(() => at.getAttribute('placeholder')).toContain('10m');
      const command = await page.locator('.command code').innerText();
      const env = { PATH: `${cwd}:${process.env.PATH}`, ETCDCTL_COMMAND_TIMEOUT: '60s' };
      await execa('bash', ['-c', command.replace(' revert ', ' revert --yes ')], { env, cwd });
      expect(String((await client.get(key))?.value), command).toBe('wanted');
    }
  });
});
