import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import { movableClock } from '../../commands/time/support.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { cutOff, lineFor, type Site, startSite } from './site.js';

/*
 * Asks for the state before a random incident through each command that can express it. The oracle
 * is a list of the keys from before the incident.
 */

const MINUTE = 60_000;
const KEYS = Array.from({ length: 12 }, (_, at) => `a/${10 + at}`);

/** Each kind allows what those before it do. */
const KINDS = ['one deletion', 'deletions', 'changes', 'creations'] as const;
type Kind = (typeof KINDS)[number];

interface Names {
  readonly good: number;
  readonly last: number;
  readonly snapshot: string;
  readonly exported: string;
}

/** The most that a command line can take back, and the line. */
const WAYS: readonly [Kind, (names: Names) => string][] = [
  ['one deletion', () => 'revert a/ --yes'],
  ['deletions', () => 'undelete a/'],
  ['deletions', () => 'undelete a/ --since=10m'],
  ['deletions', ({ good }) => `undelete a/ --rev=${good}`],
  ['deletions', ({ snapshot }) => `undelete a/ --from=${snapshot}`],
  ['deletions', ({ exported }) => `import ${exported}`],
  ['deletions', ({ good }) => `cp a/ --rev=${good} --from=ENDPOINT`],
  ['changes', () => 'undelete a/ --time=10m --overwrite'],
  ['changes', ({ exported }) => `import ${exported} --overwrite`],
  ['changes', ({ snapshot }) => `cp a/ --from=${snapshot} --overwrite`],
  ['changes', ({ snapshot }) => `restore a/ --from=${snapshot} --to=ENDPOINT --overwrite`],
  ['creations', () => 'revert a/ --since=10m --yes'],
  ['creations', ({ good }) => `revert a/ --start-rev=${good + 1} --yes`],
  ['creations', ({ good, last }) => `revert a/ --rev=${good + 1}..${last} --yes`],
  [
    'creations',
    ({ snapshot }) => `restore a/ --from=${snapshot} --to=ENDPOINT --overwrite --delete-created`,
  ],
];

const pick = <Item>(random: Random, items: readonly Item[]): Item =>
  items[random.integer(items.length)] as Item;

/** No value and no created key occurs twice, so the incident itself never looks like a revert. */
async function damage(site: Site, random: Random, kind: Kind): Promise<void> {
  const from = random.integer(4);
  await site.client.kv.deleteRange({ key: `a/${10 + from}`, rangeEnd: `a/${15 + from}` });
  for (let step = kind === 'one deletion' ? 0 : 8; step > 0; step--) {
    const key = pick(random, KEYS);
    const choices = [key, `${key}=bad${step}`, `${key}.${step}=new`];
    await site.change(pick(random, choices.slice(0, KINDS.indexOf(kind))));
  }
}

const byKey = (contents: readonly string[]) =>
  new Map(contents.map((each) => each.split('=') as [string, string]));

function planBetween(now: Map<string, string>, wanted: Map<string, string>): string[] {
  const sign = (key: string) => (wanted.has(key) ? (now.has(key) ? '~' : '+') : '-');
  const keys = [...new Set([...now.keys(), ...wanted.keys()])].sort();
  return keys.filter((key) => now.get(key) !== wanted.get(key)).map((key) => `${sign(key)} ${key}`);
}

async function check(seed: number, kind: Kind, way: number, pass: (millis: number) => unknown) {
  // Every way gets the same history, and its own interruption.
  const [history, random] = [seededRandom(seed), seededRandom(1000 * seed + way)];
  const site = await startSite([`--max-txn-ops=${pick(history, [5, 6, 128])}`]);
  const directory = await tempDir();
  const [snapshot, exported] = [join(directory, 'db'), join(directory, 'keys.jsonl')];
  await site.change(...KEYS.map((key) => `${key}=good${history.integer(3)}`));
  const [good, wanted] = [await site.revision(), byKey(await site.contents())];
  await site.run(`save ${snapshot}`);
  await writeFile(exported, (await site.run('get a/ --prefix -w=jsonl')).stdout);
  await pass(60 * MINUTE);
  await damage(site, history, kind);
  await pass(9 * MINUTE);
  const last = await site.revision();
  const names = { good, last, snapshot, exported };
  const line = String(WAYS[way]?.[1](names)).replace('ENDPOINT', site.endpoint);
  const story = [`${kind}: ${line}`];
  const run = async (text: string) => {
    const result = await site.run(text);
    story.push(`${text}: ${JSON.stringify(result)}`);
    return result;
  };

  const dry = await run(`${line} --dry-run`);
  const listed = [...`${dry.stdout}${dry.stderr}`.matchAll(/^([+~?-]) "(.*?)"/gm)];
  expect(
    listed.map(([, sign, key]) => `${sign === '?' ? '-' : sign} ${key}`),
    story.join('\n'),
  ).toEqual(planBetween(byKey(await site.contents()), wanted));
  expect(dry.stderr).toMatch(/^From the .*( ago)/m);

  await cutOff(() => run(line), random.integer(3), random.integer(2) === 0);
  // A run that has written nothing leaves no trace, so the line then means the keys as they are.
  const hasTrace = (await site.revision()) > last;
  if (hasTrace) await pass(pick(random, [0, 2 * MINUTE]));
  // The flags that replace or delete keys ask for just that.
  const theirs = [
    ...(line.includes('--delete-created') ? [] : ['a/theirs']),
    ...(line.includes('--overwrite') ? [] : [pick(random, KEYS)]),
  ].filter(() => hasTrace && random.integer(2) === 0);
  for (const key of theirs) {
    await site.change(`${key}=theirs`);
    wanted.set(key, 'theirs');
  }

  let [result, text] = [await run(line), line];
  if (result.exitCode === 128 && result.stderr.includes('To finish')) {
    text = lineFor('finish', result.stderr).replace(' --dry-run', '');
    result = await run(text);
  }
  if (result.exitCode === 7) await run(`${text} --keep-existing`);
  expect(byKey(await site.contents()), story.join('\n')).toEqual(wanted);
  const revision = await site.revision();
  await run(line);
  expect(await site.revision(), story.join('\n')).toBe(revision);
  await site.etcd.stop();
}

it.each(scaledSeeds(1).flatMap((seed) => KINDS.map((kind) => [kind, seed] as const)))(
  'every command has the same plan after %s, and finishes it when it is repeated (seed %i)',
  async (kind, seed) => {
    const pass = movableClock();
    for (const [way, [most]] of WAYS.entries())
      if (KINDS.indexOf(kind) <= KINDS.indexOf(most)) await check(seed, kind, way, pass);
  },
);
