import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { changesPage, type KeyPagesContext, valuePage } from '../../../src/cli/top/key-pages.js';
import { ListingPage } from '../../../src/cli/top/listing-page.js';
import type { Page } from '../../../src/cli/top/page.js';
import { ansiLine } from '../../../src/cli/top/terminal/ansi.js';
import { lineText, type Size, textWidth } from '../../../src/cli/top/view/line.js';
import { Client } from '../../../src/client/client.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { withSource } from '../../../src/tools/sources/open/open-source.js';
import type { KeySource, PageRequest } from '../../../src/tools/sources/source.js';
import { writeMember } from '../../tools/replay/written-member.js';

const SIZE: Size = { columns: 80, rows: 24 };

let etcd: TestEtcd;
let client: Client;
let context: KeyPagesContext;
/** The pages that were opened. */
const opened: Page[] = [];

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  context = {
    navigation: { open: (page) => opened.push(page), redraw: () => {} },
    source: new ClusterSource({ client, name: 'test' }),
    watches: client.watch,
    showSecrets: false,
    progress: () => undefined,
  };
});
afterAll(async () => {
  for (const page of opened) page.close();
  client.close();
  await etcd.stop();
});

const put = (key: string, value: string) =>
  client.kv.put({ key: Buffer.from(key), value: Buffer.from(value) });

/** Redraws a page, as the program does, until its text matches `expected`. Returns the text. */
async function textOf(page: Page, expected: RegExp): Promise<string> {
  opened.push(page);
  const text = () => page.lines(SIZE).map(lineText).join('\n');
  await expect.poll(text).toMatch(expected);
  return text();
}

it('hides the contents of Secrets unless they are asked for', async () => {
  const key = '/registry/secrets/default/login';
  const secret = { apiVersion: 'v1', kind: 'Secret', data: { password: 'aHVudGVyMg==' } };
  await put(key, JSON.stringify(secret));
  await put(key, JSON.stringify({ ...secret, type: 'Opaque' }));
  const hidden = valuePage(context, Buffer.from(key));
  expect(await textOf(hidden, /kind: Secret/)).toMatch(/password: .*hidden, 7 bytes/);
  expect(hidden.press('h', SIZE)).toBe(true);
  const history = opened.at(-1) as Page;
  const versions = await textOf(history, /created here/);
  expect(versions).toMatch(/version 2, .*\n(.*\n)*.*\+type: Opaque/);
  expect(versions).not.toContain('aHVudGVyMg');
  const shown = valuePage({ ...context, showSecrets: true }, Buffer.from(key));
  expect(await textOf(shown, /kind: Secret/)).toContain('aHVudGVyMg==');
});

it('shows what only the WAL of a data directory has', async () => {
  const { path } = await writeMember(['put /db first', 'put /db second', 'compact 3']);
  const key = Buffer.from('/db');
  for (const [pressed, expected] of [
    ['h', /first.*created here/s],
    ['c', /created.*version 2/s],
  ] as const) {
    await withSource({ location: path }, async (directory) => {
      const value = valuePage(
        { ...context, source: await directory.keys(), watches: undefined },
        key,
      );
      await textOf(value, /second/);
      value.press(pressed, SIZE);
      await textOf(opened.at(-1) as Page, expected);
    });
  }
});

it('shows changes as they arrive, with the latest at the bottom when the screen is full', async () => {
  const page = changesPage(context, { key: Buffer.from('c/'), rangeEnd: Buffer.from('c0') }, 'c/');
  opened.push(page);
  const isWatching = async (): Promise<boolean> => {
    await put('c/first', '');
    return page.lines(SIZE).length > 2;
  };
  await expect.poll(isWatching).toBe(true);
  for (let at = 0; at < 40; at++) await put(`c/${at}`, 'x');
  await client.kv.deleteRange({ key: Buffer.from('c/39') });
  const text = await textOf(page, /c\/39: deleted$/);
  expect(text).toMatch(/c\/39: created, 1 byte\n/);
  expect(text.split('\n')).toHaveLength(SIZE.rows);
});

it('previews only the keys near the screen while a file is read, and more as the user scrolls', async () => {
  await Promise.all(Array.from({ length: 500 }, (_, at) => put(`p/${1000 + at}`, '')));
  const previewed = new Set<string>();
  const halfRead = {
    name: 'file',
    page: () => new Promise(() => {}),
    async pageSoFar(request: PageRequest) {
      const found = await context.source.page(request);
      for (const { key } of found.keyValues) previewed.add(`${key}`);
      return found;
    },
  } as unknown as KeySource;
  const page = new ListingPage(
    { ...context, source: halfRead, watches: undefined, separator: '/' },
    'p/',
  );
  await textOf(page, /reading\.\.\.\n.*\n>.* 1000\n(.*\n)+.* 1020$/);
  expect(previewed.size).toBeLessThan(3 * SIZE.rows);
  const scroll = () => {
    page.press('pagedown');
    return page.lines(SIZE).map(lineText).at(-1);
  };
  await expect.poll(scroll).toMatch(/^>.* 1499$/);
});

it('draws arbitrary keys at any screen size, without control characters or lines that are too long', async () => {
  const anyKey = fc.uint8Array({ minLength: 1, maxLength: 200 });
  const keys = await fc.sample(fc.oneof(anyKey, fc.string({ minLength: 1, unit: 'binary' })), {
    numRuns: 60,
    seed: 1,
  });
  for (const key of keys) await client.kv.put({ key: Buffer.from(key as string) });
  const page = new ListingPage({ ...context, separator: '/' }, '');
  await textOf(page, /1 of \d+\n/);
  for (const size of [
    SIZE,
    { columns: 200, rows: 100 },
    { columns: 20, rows: 5 },
    { columns: 1, rows: 1 },
  ]) {
    for (const line of page.lines(size)) {
      const written = ansiLine(line, size.columns, false);
      expect(written).toMatch(/^[^\p{C}]*$/u);
      expect(textWidth(written)).toBeLessThanOrEqual(size.columns);
    }
  }
});
