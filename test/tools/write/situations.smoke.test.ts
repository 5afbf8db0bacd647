import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ShortfallError } from '../../../src/base/shortfall.js';
import { reportFailure } from '../../../src/cli/terminal/failure-report.js';
import { fromFile } from '../../../src/cli/ui/take-back.js';
import { seedKeys } from '../../../src/cli/write/import-file.js';
import { applyRestore, openSource, planRestore } from '../../../src/tools.js';
import { objectAt } from '../../commands/kubernetes-restore/scene.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { tempDir } from '../../support/temp-dir.js';
import { clientOf, contentsOf } from '../cluster/mirror/scene.js';
import { interfere, type Site, startSite } from './site.js';

/*
 * Every way to write meets every situation. Each wants a key to have the content that it had when
 * the way was prepared.
 */

interface Result {
  readonly exitCode: number;
  readonly stderr: string;
  readonly stdout?: string;
  readonly undo?: string;
}

type Run = (flag?: string) => Promise<Result>;
type Way = (site: Site, key: string, file: string) => Promise<Run>;

const directoryOf = (key: string): string => key.replace(/[^/]*$/, '');

/** Deletes the key, and returns the command that brings it back. */
function command(lineOf: (site: Site, key: string, file: string) => Promise<string>): Way {
  return async (site, key, file) => {
    const line = await lineOf(site, key, file);
    await site.change(key);
    return (flag) => site.json(flag ? `${line} ${flag}` : line);
  };
}

async function saved(site: Site, file: string): Promise<string> {
  expect((await site.run(`save ${file}`)).exitCode).toBe(0);
  return file;
}

async function exported(site: Site, key: string, file: string): Promise<string> {
  await writeFile(file, (await site.run(`get ${key} -w=jsonl`)).stdout);
  return file;
}

const copying = (verb: string): Way =>
  command(async (site, key) => {
    await site.run(`cp ${key} s/k --force`);
    return `${verb} s/k ${key}`;
  });

const WAYS = {
  import: command(async (site, key, file) => `import ${await exported(site, key, file)}`),
  undelete: command(
    async (site, key) => `undelete ${directoryOf(key)} --settle=0 --rev=${await site.revision()}`,
  ),
  revert: command(
    async (site, key) =>
      `revert ${directoryOf(key)} --settle=0 --yes --rev=${(await site.revision()) + 1}`,
  ),
  restore: command(
    async (site, key, file) =>
      `restore ${await saved(site, file)} --settle=0 --to=${site.endpoint} --prefix=${directoryOf(key)}`,
  ),
  cp: copying('cp'),
  mv: copying('mv'),
  async edit(site, key) {
    const { value, lease = 0n } = (await site.client.get(key)) ?? {};
    await site.client.put(key, String(value).replace('good', 'other'), { lease });
    site.environment.EDITOR = 'f() { t=$(sed s/other/good/ "$1"); echo "$t" > "$1"; }; f';
    return async (flag?: string) => {
      const result = await site.json(`edit ${key}${flag === '--dry-run' ? ` ${flag}` : ''}`);
      const draft = /^Your text is kept in (.*)\/.*$/m.exec(result.stderr)?.[1];
      if (draft) await rm(draft, { recursive: true });
      return result;
    };
  },
  async library(site, key, file) {
    await saved(site, file);
    await site.change(key);
    return async (flag?: string) => {
      const login = site.environment.ETCDCTL_USER ? { user: 'dev', password: 'pw' } : {};
      const cluster = { endpoints: [site.endpoint], callTimeoutMillis: PATIENCE_MILLIS, ...login };
      const options = { prefix: directoryOf(key) };
      const [from, into] = [await openSource(file, options), await openSource(cluster, options)];
      for (const source of [from, into]) onTestFinished(() => source.close());
      const told: string[] = [];
      const plan = await planRestore(from, into, { overwrite: flag === '--overwrite' });
      const exitCode = await applyRestore(plan, {
        dryRun: flag === '--dry-run',
        onKey: (each, outcome) => told.push(`"${each}" ${outcome}`),
        onTaken: (each) => told.push(`"${each}" was taken from the live lease`),
      }).then(
        ({ notRestored }) => notRestored,
        (error) => (error instanceof ShortfallError ? error.exitCode : 1),
      );
      return { exitCode, stderr: told.join() };
    };
  },
  /** What `exec --seed` calls. It has no flags. */
  async seed(site, key, file) {
    await exported(site, key, file);
    await site.change(key);
    return () => seed(site, file);
  },
} satisfies Record<string, Way>;

async function seed({ client }: Site, file: string): Promise<Result> {
  const told: unknown[] = [];
  const error = (text: unknown) => void told.push(text);
  const terminal = {
    environment: {},
    stdin: Readable.from([]),
    errorIsTerminal: false,
    out: error,
    error,
  };
  const exitCode = await seedKeys(file, client, terminal).then(
    () => 0,
    (failure) => reportFailure(failure, terminal, false),
  );
  return { exitCode, stderr: told.join('') };
}

type Name = keyof typeof WAYS;

/** The exit code, the outcome of the key, and its content afterwards. `-` stands for none. */
type Expected = `${number} ${string} ${string}`;

interface Situation extends Partial<Record<Name, Expected>> {
  readonly wanted?: string;
  readonly flag?: string;
  readonly arrange?: (site: Site) => unknown;
  /** For the ways that are not listed. */
  readonly usual: Expected;
}

const SITUATIONS: Readonly<Record<string, Situation>> = {
  'nothing in the way': { usual: '0 - good' },
  'a lease that is still alive': { wanted: 'good@7', usual: '0 - good@7' },
  'a differing key': {
    arrange: (site) => site.change('a/k=other'),
    usual: '7 kept other',
    import: '7 newer other',
    seed: '7 newer other',
    cp: '7 refusal other',
    mv: '7 refusal other',
    edit: '0 - good',
  },
  'a differing key, with --overwrite': {
    arrange: (site) => site.change('a/k=other'),
    flag: '--overwrite',
    usual: '0 - good',
    seed: '7 newer other',
  },
  'a key of another live lease': {
    wanted: 'good@7',
    arrange: (site) => site.change('a/k=other@8'),
    usual: '7 kept other@8',
    import: '7 newer other@8',
    seed: '7 newer other@8',
    cp: '7 refusal other@8',
    mv: '7 refusal other@8',
    edit: '0 - good@8',
  },
  'a key of a live lease, with --overwrite': {
    arrange: (site) => site.change('a/k=other@8'),
    flag: '--overwrite',
    usual: '0 taken good',
    seed: '7 newer other@8',
    edit: '0 - good@8',
  },
  'a lease that ends': {
    wanted: 'good@7',
    arrange: (site) => interfere('before', 'a/k', () => site.client.lease.revoke(7n)),
    usual: '7 no-lease -',
    // The original has gone with the lease.
    cp: '0 no-lease -',
    mv: '0 no-lease -',
    edit: '7 newer -',
    seed: '0 - good',
  },
  'a write just before its own': {
    arrange: (site) => interfere('before', 'a/k', () => site.change('a/k=raced')),
    usual: '7 newer raced',
  },
  'a write of a neighbour': {
    arrange: (site) => interfere('before', 'a/k', () => site.change('a/j=raced', 'a/j')),
    usual: '0 - good',
  },
  'a write just after its own': {
    arrange: (site) => interfere('after', 'a/k', () => site.change('a/k=raced')),
    usual: '7 changed-again raced',
  },
  'a deletion just after its write': {
    arrange: (site) => interfere('after', 'a/k', () => site.change('a/k')),
    usual: '7 deleted-again -',
  },
};

async function prepared(name: Name, wanted = 'good', key = 'a/k') {
  const site = await startSite();
  await site.change('b=outside', `${key}=${wanted}`);
  return { site, run: await WAYS[name](site, key, join(await tempDir(), 'file')) };
}

const NAMES = Object.keys(WAYS) as Name[];
const hasJson = (name: Name): boolean => name !== 'seed' && name !== 'library';

describe.each(NAMES)('%s', (name) => {
  it.each(Object.entries(SITUATIONS))('meets %s', async (_, situation) => {
    const { site, run } = await prepared(name, situation.wanted);
    const [code, outcome, content] = (situation[name] ?? situation.usual).split(' ');
    await situation.arrange?.(site);
    const before = await site.contents('');
    const result = await run(situation.flag);
    expect(result.exitCode, result.stderr).toBe(Number(code));
    expect(await site.contents()).toEqual(content === '-' ? [] : [`a/k=${content}`]);
    expect(result.stderr.includes('"a/k" was taken from the live lease')).toBe(outcome === 'taken');
    const complete = outcome === '-' || outcome === 'taken';
    if (!complete) expect(result.stderr + result.stdout).toContain('a/k');
    if (name === 'mv' && outcome !== 'no-lease')
      expect(await site.contents('s/')).toHaveLength(complete ? 0 : 1);
    if (!hasJson(name) || outcome === 'refusal') return;
    const left = complete ? [] : [{ key: 'a/k', outcome, reason: expect.stringMatching(/^\w+ /) }];
    const written = complete ? (name === 'mv' ? 2 : 1) : Number(outcome?.endsWith('again'));
    expect(result).toMatchObject({ complete, dry_run: false, written, not_written: left });
    expect(result.undo !== undefined).toBe(written > 0);
    if (!complete) return;
    await site.undo(result.undo ?? '');
    expect(await site.contents('')).toEqual(before);
  });

  it('meets an interruption, and can be undone or repeated', async () => {
    const { site, run } = await prepared(name);
    const before = await site.contents('');
    const cut = () => Promise.reject(new Error('the link is cut'));
    interfere('before', 'a/k', cut);
    expect(await run()).toMatchObject({ exitCode: 1, stderr: expect.not.stringContaining('undo') });
    expect(await site.contents('')).toEqual(before);
    interfere('after', 'a/k', cut);
    const { exitCode, stderr } = await run();
    expect([exitCode, await site.contents()]).toEqual([1, ['a/k=good']]);
    if (hasJson(name)) {
      await site.undo(/1 key written before.*To undo that part: (.*)/.exec(stderr)?.[1] ?? stderr);
      expect(await site.contents('')).toEqual(before);
    }
    expect([(await run()).exitCode, await site.contents()]).toEqual([0, ['a/k=good']]);
  });

  it('meets a Kubernetes object whose namespace is gone', async () => {
    const [path, key] = ['configmaps/shop/c', '/registry/configmaps/shop/c'];
    const site = await startSite();
    for (const each of ['namespaces/other', 'namespaces/shop', path])
      await site.client.put(`/registry/${each}`, objectAt(each, { data: { a: 'good' } }));
    const run = await WAYS[name](site, key, join(await tempDir(), 'file'));
    await site.change('/registry/namespaces/shop');
    const result = await run();
    // These three write what the user has typed.
    const codes: Partial<Record<Name, number>> = {
      import: 0,
      seed: 0,
      edit: 0,
      cp: 1,
      mv: 1,
    };
    expect(result.exitCode, result.stderr).toBe(codes[name] ?? 7);
    expect(String(await site.contents(key)).includes('good')).toBe(result.exitCode === 0);
    if (result.exitCode === 7 && hasJson(name))
      expect(result).toMatchObject({
        complete: false,
        written: 0,
        not_written: [{ key, outcome: 'refused' }],
      });
  });
});

describe.each(NAMES.filter((name) => name !== 'seed'))('%s', (name) => {
  it('writes nothing in a dry run', async () => {
    const { site, run } = await prepared(name);
    const revision = await site.revision();
    const result = await run('--dry-run');
    expect([result.exitCode, result.undo, await site.revision()]).toEqual([0, undefined, revision]);
    if (hasJson(name))
      expect(result).toMatchObject({
        complete: true,
        dry_run: true,
        written: name === 'mv' ? 2 : 1,
      });
  });

  it('works for a restricted user, and so does its undo', async () => {
    const { site, run } = await prepared(name);
    const before = await site.contents('');
    await site.restrictTo('a/', 's/k');
    const root = clientOf(site, { user: 'root', password: 'pw' });
    const { exitCode, stderr, undo = '' } = await run();
    expect([exitCode, await contentsOf(root)], stderr).toEqual([0, ['a/k=good']]);
    if (!hasJson(name)) return;
    expect(undo).toMatch(name === 'mv' ? /--exact -- s\/k && .* a\/$/ : /^[^&]* a\/$/);
    await site.undo(undo);
    expect(await contentsOf(root, '')).toEqual(before);
  });
});

it('a seed is refused if it has a key with two values, but not with one value twice', async () => {
  const [site, file] = [await startSite(), join(await tempDir(), 'seed')];
  const load = async (...values: string[]) => {
    await writeFile(file, values.map((value) => `{"key":"a/k","value":"${value}"}\n`).join(''));
    return seed(site, file);
  };
  expect(await load('red', 'green')).toMatchObject({
    exitCode: 3,
    stderr: expect.stringContaining('a/k occurs'),
  });
  expect(await site.contents()).toEqual([]);
  expect(await load('red', 'red')).toEqual({ exitCode: 0, stderr: '' });
});

it.each([
  ['configmaps/shop/c', 3, 0],
  ['namespaces/shop', 2, 7],
])(
  "the page's advice for the creation of %s has the checks of revert",
  async (path, revision, code) => {
    const site = await startSite();
    for (const each of ['namespaces/shop', 'configmaps/shop/c'])
      await site.client.put(`/registry/${each}`, objectAt(each));
    const source = [`--from=${await saved(site, join(await tempDir(), 'file'))}`];
    await site.compact();
    const key = `/registry/${path}`;
    const advice = fromFile({ connection: [] }, source);
    const { command } = advice.ofChange({ key, revision, action: 'created' });
    const { exitCode, stderr } = await site.run(
      String(command).replace('revert', 'revert --yes --settle=0'),
    );
    expect([exitCode, stderr.includes('kubectl delete')], stderr).toEqual([code, code > 0]);
    expect(await site.contents(key)).toHaveLength(code > 0 ? 1 : 0);
  },
);
