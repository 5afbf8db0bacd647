import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { KvClient } from '../../../src/client/kv-client.js';
import { prefixRange } from '../../../src/index.js';
import { startTestProxy } from '../../support/grpc-proxy.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { IS_EXHAUSTIVE, SEED } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';

/*
 * Each writing command runs once for each of its requests to the keys, and a second writer acts just
 * before that request. All values are different, so a value that is under no name has been lost.
 * Keys start as `OLD1=good1` and so on, where OLD is a prefix of this run.
 */

const NAMES = ['1', '2', '3'];
/**
 * etcd takes 100 ms to begin a watch of its history. Except in the full run, a command that needs some
 * is interrupted only at its last requests, which write, and at about this many others.
 */
const [LAST_REQUESTS, EARLIER_REQUESTS] = [3, 2];

interface Cluster {
  readonly etcd: RealEtcd;
  readonly client: Client;
}

let here: Cluster;
let there: Cluster;
let runs = 0;

/** Two writes fill a transaction, so a command needs several. */
async function startCluster(): Promise<Cluster> {
  const etcd = await startRealEtcd({ flags: ['--max-txn-ops=5', '--unsafe-no-fsync'] });
  return { etcd, client: new Client({ endpoints: [etcd.endpoint] }) };
}

beforeAll(async () => {
  if (hasRealEtcd) [here, there] = await Promise.all([startCluster(), startCluster()]);
});

afterAll(async () => {
  for (const { etcd, client } of hasRealEtcd ? [here, there] : []) {
    client.close();
    await etcd.stop();
  }
});

async function newScene() {
  // Commands search the other keys for Kubernetes' objects, which would take ever more requests.
  for (const { client } of [here, there]) await client.kv.deleteRange(prefixRange('/'));
  const root = `/${runs++}/`;
  const file = join(await tempDir(), 'file');
  const expand = (text: string): string =>
    text
      .replaceAll('OLD', `${root}old/`)
      .replaceAll('NEW', `${root}new/`)
      .replaceAll('THERE', there.etcd.endpoint)
      .replaceAll('FILE', file);
  const environment = { EDITOR: 'sed -i s/good/edited/', PATH: process.env.PATH ?? '' };
  const run = (line: string) =>
    runLine(
      'etcdkit',
      [...expand(line).split(' '), `--endpoints=${here.etcd.endpoint}`, ...PATIENT_FLAGS],
      { environment: { ...environment, TMPDIR: join(file, '..') } },
    );
  const putAll = async (value: string): Promise<number> => {
    let revision = 0;
    for (const name of NAMES) {
      const request = { key: expand(`OLD${name}`), value: `${value}${name}` };
      revision = (await here.client.kv.put(request)).header?.revision ?? 0;
    }
    return revision;
  };
  const valuesBelow = async (prefix: string): Promise<string[]> =>
    (await Promise.all([here, there].map(({ client }) => client.list(prefix))))
      .flat()
      .map(({ value }) => String(value));
  return {
    file,
    expand,
    run,
    putAll,
    good: await putAll('good'),
    deleteAll: () => here.client.kv.deleteRange(prefixRange(expand('OLD'))),
    values: () => valuesBelow(root),
  };
}

type Scene = Awaited<ReturnType<typeof newScene>>;

interface Row {
  /** Prepares the keys, and returns the command line and that of its opposite. */
  readonly lines: (scene: Scene) => Promise<readonly [string, string]>;
  /** The keys that the command writes. Default: OLD. */
  readonly writes?: 'NEW' | 'NEW there';
  /** Whether the good values must be kept, whatever the opposite command does. */
  readonly keepsGood?: boolean;
  readonly readsHistory?: boolean;
}

const SAVE = 'del OLD --prefix --save-to=FILE.2';

const ROWS: Readonly<Record<string, Row>> = {
  mv: { lines: async () => ['mv OLD NEW', 'mv NEW OLD'], writes: 'NEW', keepsGood: true },
  'mv to another cluster': {
    lines: async () => ['mv OLD NEW --to=THERE', 'mv NEW OLD --from=THERE'],
    writes: 'NEW there',
    keepsGood: true,
  },
  cp: { lines: async () => ['cp OLD NEW', 'mv NEW OLD'], writes: 'NEW', keepsGood: true },
  undelete: {
    readsHistory: true,
    async lines({ deleteAll }) {
      await deleteAll();
      return ['undelete OLD', SAVE];
    },
    keepsGood: true,
  },
  'undelete of a state': {
    readsHistory: true,
    async lines({ deleteAll, good }) {
      await deleteAll();
      return [`undelete OLD --rev=${good}`, SAVE];
    },
    keepsGood: true,
  },
  revert: {
    readsHistory: true,
    async lines({ putAll, good }) {
      const bad = await putAll('bad');
      const opposite = `undelete OLD --rev=${bad} --overwrite`;
      return [`revert OLD --rev=${good + 1}..${bad} --yes`, opposite];
    },
  },
  import: {
    async lines({ run, deleteAll, file }) {
      await writeFile(file, (await run('get OLD --prefix -w=jsonl')).stdout);
      await deleteAll();
      return ['import FILE', SAVE];
    },
    keepsGood: true,
  },
  'backup restore': {
    async lines({ run, deleteAll }) {
      await run('snapshot save FILE');
      await deleteAll();
      return [`backup restore FILE --prefix=OLD --to=${here.etcd.endpoint}`, SAVE];
    },
    keepsGood: true,
  },
  'del --save-to': {
    lines: async () => ['del OLD --prefix --save-to=FILE.2', 'import FILE.2'],
    keepsGood: true,
  },
  edit: { lines: async () => ['edit OLD1', 'edit OLD1'] },
};

/** Runs a command, and `act` before one of its requests. Counts those of both. */
async function interleaved<T>(run: () => Promise<T>, at: number, act: () => Promise<unknown>) {
  let count = 0;
  const spies = (['range', 'txn', 'put', 'deleteRange'] as const).map((method) => {
    const original = KvClient.prototype[method] as (...all: unknown[]) => Promise<never>;
    const spy = vi.spyOn(KvClient.prototype, method);
    return spy.mockImplementation(async function (this: KvClient, ...all: unknown[]) {
      if (count++ === at) await act();
      return original.apply(this, all);
    });
  });
  const result = await run().finally(() => {
    for (const spy of spies) spy.mockRestore();
  });
  return { result, count };
}

/** Returns the values that a key has, or that `del --save-to` has saved. */
async function keptValues({ values, run }: Scene): Promise<string[]> {
  const inClusters = await values();
  await run('import FILE.2 --overwrite');
  return [...inClusters, ...(await values())];
}

describe.skipIf(!hasRealEtcd).each(Object.entries(ROWS))('%s', (title, row) => {
  const random = seededRandom(SEED);
  const pick = <T>(choices: readonly T[]): T => choices[random.integer(choices.length)] as T;
  const keyOf = ({ expand }: Scene, name: string, ofCopy: boolean) => ({
    client: (ofCopy && row.writes === 'NEW there' ? there : here).client,
    key: expand(`${ofCopy ? 'NEW' : 'OLD'}${name}`),
  });

  /** Runs the command once alone, and then `trial` for its requests. */
  async function beforeEachRequest(
    trial: (scene: Scene, opposite: string) => { act(): Promise<unknown>; check(): Promise<void> },
  ): Promise<void> {
    const alone = await newScene();
    const [line] = await row.lines(alone);
    const { result, count } = await interleaved(() => alone.run(line), -1, vi.fn());
    expect([result.exitCode, count > 1], `${result.stderr}`).toEqual([0, true]);
    const all = Array.from({ length: count }, (_, at) => at);
    const isTried = (at: number): boolean =>
      IS_EXHAUSTIVE || at >= count - LAST_REQUESTS || random.integer(count) < EARLIER_REQUESTS;
    for (const at of row.readsHistory ? all.filter(isTried) : all) {
      const scene = await newScene();
      const [line, opposite] = await row.lines(scene);
      const { act, check } = trial(scene, opposite);
      const raced = await interleaved(() => scene.run(line), at, act);
      // The number of reads varies a little.
      if (raced.count <= at) await act();
      await check().catch((error: Error) => {
        throw new Error(`before request ${at}: ${error.message}\n${raced.result.stderr}`);
      });
    }
  }

  it("keeps a second writer's value", () =>
    beforeEachRequest((scene) => {
      const { client, key } = keyOf(scene, pick(NAMES), !!row.writes && pick([true, false]));
      let replaced: string | undefined;
      return {
        act: async () => {
          replaced = (
            await client.kv.put({ key, value: 'theirs', prevKv: true })
          ).prevKv?.value.toString();
        },
        async check() {
          const kept = await keptValues(scene);
          expect(kept).toContain('theirs');
          for (const value of row.keepsGood && row.writes ? NAMES.map((name) => `good${name}`) : [])
            if (value !== replaced) expect(kept).toContain(value);
        },
      };
    }));

  if (row.writes) {
    it('loses no value that a second writer has left under its old name', () =>
      beforeEachRequest((scene) => {
        const name = pick(NAMES);
        const [copy, original] = [keyOf(scene, name, true), keyOf(scene, name, false)];
        return {
          // As somebody would who cleans up after what seems a failed run.
          act: async () =>
            (await original.client.get(original.key)) && copy.client.delete(copy.key),
          check: async () => expect(await scene.values()).toContain(`good${name}`),
        };
      }));
  }

  it('loses no value beside its opposite', () =>
    beforeEachRequest((scene, opposite) => ({
      act: () => scene.run(opposite),
      async check() {
        const kept = await keptValues(scene);
        const wanted = row.keepsGood ? 'good' : '(good|bad|edited)';
        for (const name of NAMES)
          expect(kept, title).toContainEqual(expect.stringMatching(`^${wanted}${name}$`));
      },
    })));
});

describe.skipIf(!hasRealEtcd)('mv between clusters', () => {
  /** Lets each transaction that deletes wait for `before`, and be followed by `after`. */
  function aroundDeletions(before: () => unknown, after: () => unknown = () => {}): void {
    const { txn } = KvClient.prototype;
    const spy = vi.spyOn(KvClient.prototype, 'txn');
    spy.mockImplementation(async function (this: KvClient, request, options) {
      const text = JSON.stringify(request, (_, each) => (typeof each === 'bigint' ? 0 : each));
      if (!text.includes('requestDeleteRange')) return txn.call(this, request, options);
      await before();
      const response = await txn.call(this, request, options);
      await after();
      return response;
    });
    onTestFinished(() => spy.mockRestore());
  }

  it('keeps the value if two opposite moves delete both names at once', async () => {
    const scene = await newScene();
    await there.client.put(scene.expand('NEW1'), 'good1');
    const meeting = () => {
      const { promise, resolve } = Promise.withResolvers<void>();
      let arrived = 0;
      return () => (++arrived === 2 ? resolve() : promise);
    };
    aroundDeletions(meeting(), meeting());
    const lines = ['mv OLD1 NEW1 --to=THERE', 'mv NEW1 OLD1 --from=THERE'];
    const results = await Promise.all(lines.map(scene.run));
    expect(results.map(({ exitCode }) => exitCode)).toEqual([7, 7]);
    expect(await scene.values()).toContain('good1');
  });

  it('puts an original back if the answer to its deletion is lost, and its copy is gone', async () => {
    const scene = await newScene();
    aroundDeletions(
      () => there.client.delete(scene.expand('NEW1')),
      () => Promise.reject(new Error('the link is cut')),
    );
    expect((await scene.run('mv OLD1 NEW1 --to=THERE')).exitCode).toBe(1);
    expect(await scene.values()).toContain('good1');
  });

  async function proxyOf(namespace: string): Promise<string> {
    const proxy = await startTestProxy(here.etcd.endpoint, `--namespace=${namespace}`);
    onTestFinished(() => proxy.close());
    return proxy.address;
  }

  it.each([
    'mv OLD old/ --to=PROXY',
    'mv OLD1 old/1 --to=PROXY',
    'mv old/ OLD --from=PROXY',
    'make-mirror PROXY --prefix=OLD --dest-prefix=o --once --delete-extra',
  ])('%s refuses its own keys under other names', async (line) => {
    const scene = await newScene();
    const proxy = await proxyOf(scene.expand('OLD').replace('old/', ''));
    const { exitCode, stderr } = await scene.run(line.replace('PROXY', proxy));
    expect([exitCode > 0, `${stderr}`]).toEqual([true, expect.stringContaining('--namespace')]);
    expect((await here.client.kv.range({ key: '/' })).header?.revision).toBe(scene.good);
  });

  it.each(['old/', 'OLD'])(
    'moves keys to %s in another namespace, also if it is repeated',
    async (name) => {
      const scene = await newScene();
      const line = `OLD ${name} --to=${await proxyOf(scene.expand('NEW'))}`;
      for (const command of ['cp', 'mv'])
        expect(await scene.run(`${command} ${line}`)).toMatchObject({ exitCode: 0 });
      expect(await here.client.list(scene.expand(`NEW${name}`))).toHaveLength(3);
      expect(await scene.values()).toHaveLength(3);
    },
  );
});
