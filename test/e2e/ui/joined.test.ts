import { writeFile } from 'node:fs/promises';
import { expect, it, onTestFinished } from 'vitest';
import { hasChromium, startBrowser } from '../../support/browser.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { tempDir } from '../../support/temp-dir.js';
import { uiForTest } from '../../support/ui.js';
import { server } from '../../tools/cluster/mirror/scene.js';
import { output } from '../bad-day/scene.js';

const follow = (command = '') =>
  output(command.replace(/^etcdkit (\w+)/, `$1 --yes ${PATIENT_FLAGS.join(' ')}`));

/** A backup has the revisions up to 4, nobody has 5 to 8, and the cluster has 9. */
async function withGap(...flags: string[]) {
  const [etcd, directory] = [await server(), await tempDir()];
  const contexts = { prod: { endpoints: etcd.endpoint, backups: [`${directory}/backups`] } };
  await writeFile(`${directory}/contexts`, JSON.stringify({ contexts }), { mode: 0o600 });
  const file = `--contexts-file=${directory}/contexts`;
  await etcd.change('/a/x=1', '/a/gone=1', '/a/x=2');
  await output('backup run', `--to=${directory}/backups`, '--context=prod', file, ...PATIENT_FLAGS);
  await etcd.change('/a/x=3', '/a/x=4', '/a/gone', '/a/new=1', '/a/last=1');
  await output('compaction 8', '--context=prod', file, ...PATIENT_FLAGS);
  return { etcd, ui: await uiForTest('--from=context:prod', file, ...flags) };
}

it('begins with the live history, and shows a gap as its net difference', async () => {
  const { etcd, ui } = await withGap();
  expect(await ui.ask('activity')).toMatchObject({ from: 9, to: 9, gaps: [] });
  // Unasked, the backups are searched only for the deletion of a key that is gone.
  for (const key of ['/a/x', '/a/never'])
    expect(await ui.ask('history', { key })).toMatchObject({ changes: [], since: 9 });
  const gap = { from: 5, to: 8 };
  expect(await ui.ask('history', { key: '/a/gone' })).toMatchObject({
    changes: [{ action: 'deleted', gap }],
    since: 5,
  });
  const { gaps, columns } = await ui.ask('activity', { from: '1', axis: 'revision' });
  expect([gaps, columns[6]]).toEqual([[{ ...gap, columns: [5, 8] }], gap]);
  const { changes } = await ui.ask('changes', { from: '1' });
  expect(
    changes
      .filter((each) => each.gap)
      .map(({ action, key }) => `${action} ${key}`)
      .sort(),
  ).toEqual(['changed /a/x', 'created /a/new', 'deleted /a/gone']);
  expect(changes).toHaveLength(7);
  expect(await ui.ask('changes', { from: '1', prefix: '/b/' })).toMatchObject({
    changes: [],
    hasGap: true,
  });
  expect((await ui.ask('history', { key: '/a/gone', from: '1' })).gaps).toEqual([
    { ...gap, hasDeletion: true },
  ]);
  await expect(ui.ask('point', { at: '6' })).rejects.toThrow('gap at revisions 5 to 8');
  expect((await ui.ask('value', { key: '/a/x', rev: '3' })).value?.text).toBe('1');
  const { diff, takeBack } = await ui.ask('change', { key: '/a/x', rev: '6' });
  expect(diff).toEqual(expect.arrayContaining(['-2', '+4']));
  await follow(takeBack.command);
  expect(await etcd.contents('/')).toEqual(['/a/last=1', '/a/new=1', '/a/x=2']);
});

it.skipIf(!hasChromium)('keeps the period of --since, and draws its gap', async () => {
  const [{ ui }, browser] = await Promise.all([withGap('--since=yesterday'), startBrowser()]);
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(60_000);
  await page.goto(ui.url);
  const tabs = page.getByRole('navigation', { name: 'Views' });
  for (const name of ['Changes', 'Keys', 'Changes']) {
    await tabs.getByRole('link', { name }).click();
    await tabs.locator('[aria-current=page]', { hasText: name }).waitFor();
  }
  expect(decodeURIComponent(page.url())).toBe(ui.url);
  expect((await page.locator('.gap').boundingBox())?.width).toBeGreaterThan(0);
  await page.getByText('net difference across revisions 5 to 8').first().waitFor();
});

it.each(['', '/registry/configmaps/'])(
  'takes back only the chosen namespace below "%s"',
  async (prefix) => {
    const etcd = await server();
    const put = (namespace: string, state: string) =>
      `/registry/configmaps/${namespace}/shop=${jsonObject('v1', 'ConfigMap', { metadata: { name: 'shop', namespace }, data: { state } })}`;
    const shop = `/registry/namespaces/shop=${jsonObject('v1', 'Namespace', { metadata: { name: 'shop' } })}`;
    await etcd.change(
      shop,
      put('shop', 'good'),
      put('shop2', 'good'),
      put('shop', 'bad'),
      put('shop2', 'bad'),
    );
    const ui = await uiForTest(etcd.endpoint);
    expect((await ui.ask('activity')).namespaces).toEqual(['shop', 'shop2']);
    const { changes, takeBack } = await ui.ask('changes', {
      prefix,
      namespace: 'shop',
      from: '5',
      whole: '1',
    });
    expect(changes.map(({ revision }) => revision)).toEqual([5]);
    await follow(`${takeBack?.command} --settle=0s`);
    expect(`${await etcd.contents('/')}`.match(/good|bad/g)).toEqual(['good', 'bad']);
  },
);
