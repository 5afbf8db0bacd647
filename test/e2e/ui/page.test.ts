import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import axe from 'axe-core';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { operation } from '../../../src/client/transactions.js';
import { hasChromium, startBrowser } from '../../support/browser.js';
import { tempDir } from '../../support/temp-dir.js';
import { startUi, type Ui, uiForTest } from '../../support/ui.js';
import { diskStall, line, MIDNIGHT, repeated, slowList } from '../../tools/doctor/slow-logs.js';
import {
  DEPLOYMENT,
  MARKUP,
  MARKUP_KEY,
  PASSWORDS,
  type Scene,
  SECRET,
  startScene,
} from './scene.js';

/** Runs in the page. Returns the rules that it breaks, and where. */
const VIOLATIONS = `axe.run({ resultTypes: ['violations'] }).then(({ violations }) => violations
  .filter(({ impact }) => impact === 'serious' || impact === 'critical')
  .map(({ id, nodes }) => id + ': ' + nodes[0].html + nodes[0].failureSummary))`;

describe.skipIf(!hasChromium)('the page in Chromium', () => {
  let browser: Browser;
  let scene: Scene;
  let ui: Ui;

  beforeAll(async () => {
    [browser, scene] = await Promise.all([startBrowser(), startScene()]);
    ui = await startUi([scene.etcd.endpoint]);
  });

  afterAll(async () => {
    await browser.close();
    await ui.stop();
    await scene.stop();
  });

  /** Opens a view. The test fails if the page throws, breaks its policy or asks another server. */
  async function open(view: string, { url } = ui): Promise<Page> {
    const page = await browser.newPage({ permissions: ['clipboard-read', 'clipboard-write'] });
    page.setDefaultTimeout(60_000);
    const faults: string[] = [];
    page.on('pageerror', ({ message }) => faults.push(message));
    page.on('console', (line) => /Policy|Trusted/.test(line.text()) && faults.push(line.text()));
    page.on('request', (request) => request.url().startsWith(url) || faults.push(request.url()));
    onTestFinished(async () => {
      await page.context().close();
      expect(faults).toEqual([]);
    });
    await page.goto(url + view);
    return page;
  }

  const textOf = (page: Page, selector: string) =>
    expect.poll(async () => (await page.locator(selector).allTextContents()).join('\n'));

  it('lists a change, and shows its difference and the command that takes it back', async () => {
    const page = await open('');
    await page
      .getByRole('link', { name: /changed \/registry\/deployments.*web:1 → web:2/ })
      .click();
    await textOf(page, '.diff .removed').toMatch(/^- +- image: web:1$/);
    await textOf(page, '.diff .added mark').toBe('2');
    await page.getByRole('button', { name: 'Copy' }).click();
    await expect
      .poll(() => page.evaluate('navigator.clipboard.readText()'))
      .toBe(
        `etcdkit revert --rev=${scene.rollout} --endpoints=${scene.etcd.endpoint} --exact -- ${DEPLOYMENT}`,
      );
    await page.reload();
    await textOf(page, '.diff .added').toContain('web:2');
  });

  it('shows a script as one action, with the command that takes it back', async () => {
    const { client, etcd } = scene;
    const keys = ['/script/a', '/script/b'];
    const success = keys.map((key) => operation.put({ key, value: '1' }));
    const revision = (await client.kv.txn({ success })).header?.revision;
    const page = await open('#/changes?prefix=/script/');
    await textOf(page, '.actions a').toBe(keys.join('\n'));
    await page.getByText('Revert this action').click();
    await textOf(page, '.actions .command').toContain(
      `etcdkit revert --rev=${revision} --merge --endpoints=${etcd.endpoint}`,
    );
    await client.kv.deleteRange({ key: '/script/', rangeEnd: '/script0' });
    await textOf(page, '.actions > :last-child').toContain('reverted');
    await page.locator('.actions a').last().click();
    await textOf(page, '.detail h2').toBe('/script/b');
  });

  it('follows the value of an open key, and the list', async () => {
    await scene.client.put('/live/color', 'value-green');
    const page = await open('#/keys?key=/live/color');
    await textOf(page, '.value').toBe('value-green');
    await scene.client.put('/live/color', 'value-blue');
    await scene.client.put('/live/added', '');
    await textOf(page, '.value').toBe('value-blue');
    await textOf(page, '.detail .rows').toContain('value-blue');
    await textOf(page, '.tree').toContain('added');
    await scene.client.delete('/live/color');
    await textOf(page, '.detail').toContain('does not exist now');
  });

  it('filters by a namespace, and fits a narrow window', async () => {
    const page = await open('');
    await page.setViewportSize({ width: 360, height: 640 });
    await page.getByLabel('Namespace').fill('shop');
    await page.keyboard.press('Enter');
    await textOf(page, '.rows .key').toBe([DEPLOYMENT, SECRET, SECRET, DEPLOYMENT].join('\n'));
    await page.locator('.row').first().click();
    expect((await page.getByRole('button', { name: 'Copy' }).boundingBox())?.y).toBeLessThan(640);
    for (const [view, part] of Object.entries({
      Changes: '.plot',
      Keys: '.tree .row',
      Space: '.tile',
      Health: 'table',
    })) {
      await page.getByRole('link', { name: view, exact: true }).click();
      await page.locator(part).first().waitFor();
      expect(await page.evaluate('document.documentElement.scrollWidth'), view).toBe(360);
    }
  });

  it('folds heartbeats, and shows new changes by itself', async () => {
    const page = await open('');
    await textOf(page, '.folded').toContain('Folded');
    await textOf(page, '.rows').not.toContain('/leases/');
    await textOf(page, '.lane-names').toMatch(/^(?!.*leases).*deployments/s);
    await page.getByLabel('Heartbeats').click();
    await textOf(page, '.lane-names').toContain('/leases/');
    await textOf(page, '.rows').toContain('/leases/');
    await scene.client.put('/live/new', '');
    await textOf(page, '.rows > :first-child').toContain('/live/new');
    await textOf(page, '.lane-names').toContain('/live/');
  });

  it('selects a span with the mouse and with the keyboard', async () => {
    const { rollout, deletion } = scene;
    const page = await open(`#/changes?axis=revision&from=2&to=${deletion}`);
    const slider = page.getByRole('slider');
    await slider.press('End');
    await textOf(page, '#list-title').toBe(`Changes in revision ${deletion}`);
    await slider.press('Shift+ArrowLeft');
    await textOf(page, '.rows .key').toBe(`/app/gone\n${DEPLOYMENT}`);
    expect(page.url()).toContain(`span=${rollout}-${deletion}`);
    await page.locator('.row').first().press('ArrowDown');
    await page.keyboard.press('Enter');
    await textOf(page, '.detail h2').toBe(DEPLOYMENT);
    await slider.press('Escape');
    await textOf(page, '#list-title').toBe('Changes');

    const { x = 0, y = 0, width = 0 } = (await slider.boundingBox()) ?? {};
    const middleOf = (revision: number) => x + (width * (revision + 0.5)) / (deletion + 1);
    await page.mouse.move(middleOf(3), y + 5);
    await page.mouse.down();
    await page.mouse.move(middleOf(2), y + 5);
    await page.mouse.up();
    await textOf(page, '#list-title').toBe('Changes in revisions 2 to 3');
    await textOf(page, '.rows .key').toBe(`${DEPLOYMENT}\n/app/gone`);
    await page.getByRole('link', { name: 'Keys after' }).click();
    await textOf(page, '.tree .key').toBe('/app/\n/registry/');
  });

  it('shows a deleted key with its last value, and the tree before the deletion', async () => {
    const page = await open('#/keys');
    await page.getByRole('button', { name: /^\W*\/app\// }).press('ArrowRight');
    await page.getByRole('link', { name: 'gone deleted' }).press('Enter');
    await textOf(page, '.diff .removed').toBe('-the last value');
    await page.getByLabel('At', { exact: true }).fill(String(scene.rollout));
    await page.keyboard.press('Enter');
    await textOf(page, '.value').toBe('the last value');
    await textOf(page, '.tree').toMatch(/gone\d+ B/);
    await page.goBack();
    await textOf(page, '.detail').toContain('The key does not exist now');
    await expect.poll(() => page.getByLabel('At', { exact: true }).inputValue()).toBe('');
  });

  it('searches values, also those of the past, and explains a bad pattern', async () => {
    const page = await open('#/keys');
    await page.getByRole('searchbox').fill('web:1');
    await page.keyboard.press('Enter');
    await textOf(page, '.listing h2').toBe('0 results');
    await page.getByLabel('In history').check();
    await page.getByRole('button', { name: 'Show' }).click();
    await page.getByRole('link', { name: DEPLOYMENT }).click();
    await textOf(page, '.value').toContain('image: web:1');
    await page.goto(`${ui.url}#/keys?q=%28&regexp=1`);
    await textOf(page, '[role=alert]').toMatch(/pattern|expression/);
  });

  it('shows markup and control characters as text in every view', async () => {
    const key = encodeURIComponent(MARKUP_KEY);
    const page = await open(`#/changes?prefix=/app/&key=${key}&rev=9`);
    const expectText = async (selector: string, text: string) => {
      await textOf(page, selector).toContain(text);
      expect(await page.locator('body img, body script').count()).toBe(0);
      expect(await page.title()).not.toContain('pwned');
    };
    await expectText('.lane-names', MARKUP);
    await expectText('.rows', '"/app/\\xff\\x0a\\x1b[2J"');
    await expectText('.diff', '</pre><script>');
    await expectText('.command', `'${MARKUP_KEY}'`);
    await page.getByRole('link', { name: 'Key and history' }).click();
    await expectText('.value', '</pre><script>');
    await expectText('.tree', MARKUP);
    await page.goto(`${ui.url}#/keys?q=script`);
    await expectText('.listing', '</pre><script>');
    await page.goto(`${ui.url}#/space?prefix=/app/`);
    await expectText('table', MARKUP);
    await page.getByRole('link', { name: /xff/ }).click();
    await expectText('.value', '0001 02');
    await page.goto(`${ui.url}#/keys?at=${encodeURIComponent(MARKUP)}`);
    await expectText('[role=alert]', '<img src=x');
  });

  it('says that a Secret changed, without its contents', async () => {
    const page = await open(`#/keys?key=${SECRET}&rev=7`);
    await textOf(page, '.diff .added').toContain(`<hidden, ${PASSWORDS[1].length} bytes, changed>`);
    expect(await page.content()).not.toContain(btoa(PASSWORDS[1]));
  });

  it('is refused without the token', async () => {
    const page = await open('', { ...ui, url: `${new URL(ui.url).origin}/` });
    await textOf(page, 'body').toContain('The token is missing or wrong');
  });

  it('says when its server has ended', async () => {
    const own = await uiForTest(scene.etcd.endpoint);
    const page = await open('', own);
    await textOf(page, '.rows').toContain(DEPLOYMENT);
    await own.stop();
    await textOf(page, '[role=alert]').toContain('etcdkit ui does not answer');
  });

  it.each([
    [`changes?key=${DEPLOYMENT}&rev=11&span=2-12`, ['.diff', '.plot', 'ol .row']],
    [`keys?key=${DEPLOYMENT}&rev=11`, ['.diff', '.value', '.tree .badge']],
    ['keys?q=web&at=11', ['.listing .row']],
    ['space?history=1', ['.tile']],
    ['health', ['table']],
  ])('#/%s has no serious fault of accessibility, in light and dark', async (view, parts) => {
    const page = await open(`#/${view}`);
    for (const part of parts) await page.locator(part).first().waitFor();
    await page.evaluate(axe.source);
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      expect(await page.evaluate(VIOLATIONS), colorScheme).toEqual([]);
    }
  });

  async function logFile(text: string): Promise<string> {
    const file = join(await tempDir(), 'cp1.log');
    await writeFile(file, text);
    return file;
  }

  it('plots server logs without a cluster, and shows the evidence of an incident', async () => {
    const log = [
      line(0, 'starting an etcd server'),
      line(595, 'sending database snapshot to client'),
      diskStall(600),
      line(601, 'raft.node: a1 changed leader from a1 to a2 at term 3'),
      repeated(9, (at) => slowList(1800 + 30 * at, '/<img src=x>')),
      line(3600, 'finished defragmenting directory', { took: '80ms' }),
    ];
    const page = await open('', await uiForTest('--log', await logFile(log.join(''))));
    await textOf(page, '.finding h3').toContain('lists of /<img src=x>/');
    await textOf(page, '.event').toBe('▲\n●\n◆\n■');
    await page.getByTitle('The disk of cp1 stalled').click({ position: { x: 4, y: 4 } });
    await textOf(page, '.finding').toContain('1 WAL fsync took 3.0 s');
    await page.evaluate(axe.source);
    expect(await page.evaluate(VIOLATIONS)).toEqual([]);
  });

  it('zooms in on the chosen incident, and shows each of its causes', async () => {
    const both = repeated(
      9,
      (at) => diskStall(7200 + 4 * at) + slowList(7200.5 + 4 * at) + slowList(7200.9 + 4 * at),
    );
    const log = line(0, 'saved snapshot') + diskStall(600) + both + line(80_000, 'saved snapshot');
    const page = await open('', await uiForTest('--log', await logFile(log)));
    await textOf(page, '.finding h3').toMatch(
      /^Large unpaginated lists.*\nThe disk of cp1 stalled$/,
    );
    await textOf(page, '.signal-plot tbody').toMatch(/^mean latency if slow.*sent in slow lists/s);
    const widthOf = async (selector: string) =>
      (await page.locator(selector).first().boundingBox())?.width ?? 0;
    expect(await widthOf('.shade')).toBeGreaterThan(10 * (await widthOf('.band')));
    await page.locator('.incident').last().click();
    await textOf(page, '#signals').toContain('incident 2');
    await textOf(page, '.signal-plot tbody').not.toContain('lists');
  });

  it('shows the changes that were made during an incident', async () => {
    await scene.client.put('/during/incident', '1');
    const file = await logFile(diskStall((Date.now() - MIDNIGHT) / 1000));
    const withLog = await uiForTest(scene.etcd.endpoint, '--log', file);
    const page = await open('#/health', { ...withLog, url: withLog.url.replace('#/health', '') });
    await page.getByRole('link', { name: /\/during\/incident/ }).click();
    await textOf(page, '.diff .added').toContain('1');
  });
});
