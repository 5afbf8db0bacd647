import { cp, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parseSegment } from '../../../src/tools/backup/segments/segment.js';
import { diff, history, openSource } from '../../../src/tools.js';
import { tempDir } from '../../support/temp-dir.js';
import { type BackedUp, startBackedUp } from '../sources/support.js';
import { openPage } from './page.js';
import { workplace } from './support.js';

/*
 * Each kind of damage against each way to read. The store has two backups, and stored changes after
 * the second. FIRST is a snapshot from before them, and LAST one from after.
 */

let cluster: BackedUp;
let directory: string;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'etcdkit-damage-'));
  cluster = await startBackedUp();
  const store = join(directory, 'store');
  await cluster.put('/a/x', 'v1');
  await cluster.save(join(directory, 'first.db'));
  await cluster.backUp(store);
  await cluster.put('/a/gone', 'v2');
  await cluster.backUp(store);
  await cluster.follow(store, async (stored) => {
    await stored(await cluster.put('/a/y', 'v3'));
    await stored((await cluster.del('/a/gone')).header?.revision ?? 0);
    await stored(await cluster.put('/a/z', 'v4-the-newest'));
  });
  await cluster.save(join(directory, 'last.db'));
});

afterAll(async () => {
  await cluster.stop();
  await rm(directory, { recursive: true });
});

interface Files {
  /** Oldest first, each. */
  readonly manifests: string[];
  readonly snapshots: string[];
  readonly segments: string[];
  readonly last: string;
}

const cut = (path = '') => truncate(path, 40);

async function changeValue(path: string): Promise<void> {
  const bytes = await readFile(path);
  bytes.write('V', bytes.lastIndexOf('v4-the-newest'));
  await writeFile(path, bytes);
}

const DAMAGES = {
  none: async () => {},
  'old manifest cut': ({ manifests }) => cut(manifests[0]),
  'new manifest cut': ({ manifests }) => cut(manifests[1]),
  'new manifest lost': ({ manifests }) => rm(manifests[1] ?? ''),
  'new backup lost': async ({ manifests, snapshots }) => {
    for (const path of [manifests[1], snapshots[1]]) await rm(path ?? '');
  },
  'segment lost': ({ segments }) => rm(segments[1] ?? ''),
  'segment cut': ({ segments }) => cut(segments.at(-1)),
  'snapshot changed': ({ last }) => changeValue(last),
} satisfies Record<string, (files: Files) => Promise<void>>;

/**
 * The exit codes for the damages, in their order. The second backup has all the history of the
 * first. Nothing tells when the first key was written, so `--since` is always in doubt.
 */
const COMMANDS: Record<string, string> = {
  'get /a/ --prefix SOURCE': '0 0 1 1 1 1 1 1',
  'get /a/ --prefix --from=FIRST SOURCE': '0 0 1 1 1 1 1 1',
  'get /a/ --prefix --since=1h STORE': '7 7 1 1 1 1 1 7',
  'get /a/ --prefix --rev=2 --from=FIRST STORE': '0 0 0 0 0 0 0 0',
  'ls /a/ SOURCE': '0 0 1 1 1 1 1 1',
  'ls /a/ --since=1h STORE': '7 7 1 1 1 1 1 7',
  'holders --from=FIRST SOURCE': '0 0 1 1 1 1 1 1',
  'grep v SOURCE': '0 0 2 2 2 2 2 2',
  'grep v --history SOURCE': '0 0 2 2 2 2 2 2',
  'history /a/ --prefix SOURCE': '0 0 1 1 1 1 1 1',
  'diff /a/ --prefix --from=FIRST SOURCE --to=ENDPOINT': '0 0 2 2 2 2 2 2',
  'undelete /a/gone --dry-run --from=FIRST SOURCE': '0 0 1 1 1 1 1 1',
  'cp /a/ /b/ --prefix --dry-run --from=FIRST SOURCE': '0 0 1 1 1 1 1 1',
};

/** Returns the names of a copy of the files. `source` is the one that has the damage. */
async function damaged(name: string) {
  const copy = await tempDir();
  await cp(directory, copy, { recursive: true });
  const [store, first, last] = ['store', 'first.db', 'last.db'].map((each) => join(copy, each)) as [
    string,
    string,
    string,
  ];
  const names = (await readdir(store)).sort();
  const paths = (isWanted: (name: string) => boolean) =>
    names.filter(isWanted).map((each) => join(store, each));
  const hasChanges = (name: string) => {
    const segment = parseSegment({ name, bytes: 0 });
    return segment !== undefined && segment.firstRevision <= segment.end.revision;
  };
  const files = {
    manifests: paths((each) => /^\d.*\.json$/.test(each)),
    snapshots: paths((each) => /\.db\.\w+$/.test(each)),
    segments: paths(hasChanges),
    last,
  };
  expect([files.manifests.length, files.snapshots.length, files.segments.length]).toEqual([
    2, 2, 3,
  ]);
  await DAMAGES[name as keyof typeof DAMAGES](files);
  return { store, first, source: name === 'snapshot changed' ? last : store };
}

it.each(Object.entries(COMMANDS))('%s', async (line, codes) => {
  const { run } = await workplace();
  const found: number[] = [];
  let sound: string | undefined;
  for (const name of Object.keys(DAMAGES)) {
    const { store, first, source } = await damaged(name);
    const words = line
      .replace('SOURCE', `--from=${source}`)
      .replace('STORE', `--from=${store}`)
      .replace('FIRST', first)
      .replace('ENDPOINT', cluster.endpoints.replace('--endpoints=', ''));
    const { stdout, stderr, exitCode } = await run(`${words} ${cluster.endpoints}`);
    const answer = stdout.replaceAll(store, 'STORE');
    sound ??= answer;
    found.push(exitCode);
    if (exitCode === found[0]) expect.soft(answer, name).toBe(sound);
    else expect.soft(stderr, name).toMatch(/is damaged|(is|are) missing|no manifest/);
  }
  expect(found.join(' ')).toBe(codes);
});

async function count(items: AsyncIterable<unknown>): Promise<number> {
  let total = 0;
  for await (const _item of items) total++;
  return total;
}

describe.each(Object.keys(DAMAGES))('with the damage "%s"', (name) => {
  const isStateRight = name === 'none' || name === 'old manifest cut';

  it('the exported tools answer in full, or throw', async () => {
    const { first, source } = await damaged(name);
    const outcome = async (
      work: (opened: Awaited<ReturnType<typeof openSource>>) => AsyncIterable<unknown>,
    ) => {
      let opened: Awaited<ReturnType<typeof openSource>> | undefined;
      try {
        opened = await openSource([first, source], { prefix: '/a/' });
        return await count(work(opened));
      } catch (error) {
        expect(String(error)).toMatch(/is damaged|(is|are) missing|no manifest/);
        return 'refused';
      } finally {
        await opened?.close();
      }
    };
    expect([
      await outcome((opened) => opened.keys()),
      await outcome((opened) => diff(opened, opened)),
      await outcome((opened) => history(opened)),
    ]).toEqual([
      isStateRight ? 3 : 'refused',
      isStateRight ? 0 : 'refused',
      isStateRight ? 5 : 'refused',
    ]);
  });

  it('the page names it', async () => {
    const ask = await openPage([(await damaged(name)).source], cluster.client);
    const failure = await ask('search', { q: 'v', past: '' }).then(
      () => [],
      (error: Error) => [error.message],
    );
    const { damage, missing } = await ask('overview');
    expect([...failure, ...damage, ...missing].length > 0).toBe(name !== 'none');
  });
});
