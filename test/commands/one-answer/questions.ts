import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { tempDir } from '../../support/temp-dir.js';
import type { Ui } from '../../support/ui.js';
import { etcdkit } from '../stored-state/support.js';
import type { Change, Life, Version } from './life.js';
import type { Source } from './sources.js';

/** What a command or the web UI has answered. `found` is undefined if it has failed. */
interface Answer {
  readonly found: unknown;
  /** Its warnings, notes and errors. */
  readonly said: string;
}

export interface Question {
  readonly title: string;
  readonly ask: () => Promise<Answer>;
  readonly expected: unknown;
  /** The first state that the answer needs; undefined if it needs only the last. */
  readonly needs?: number;
  /** Whether a state before the last is all that it needs. */
  readonly isPast?: boolean;
  /** Whether it reads the database as it is stored, whatever the WAL has. */
  readonly isOfDatabase?: boolean;
  /** Whether it needs all that the WAL has of the compacted revisions. */
  readonly isOfLog?: boolean;
}

interface Selection {
  readonly words: string;
  readonly has: (key: string) => boolean;
}

const SELECTIONS: readonly Selection[] = [
  { words: '/app/a', has: (key) => key === '/app/a' },
  { words: '/app/ --prefix', has: (key) => key.startsWith('/app/') },
  { words: '-n shop', has: (key) => key.includes('/shop/') },
  { words: '-n shop deployment/web', has: (key) => key.endsWith('/deployments/shop/web') },
  { words: '--kind deploy --name web', has: (key) => /deployments\/.*\/web$/.test(key) },
];

const linesOf = (text: string) => text.split('\n').filter(Boolean);
const recordsOf = (text: string) =>
  linesOf(text)
    .map((line) => JSON.parse(line))
    .filter((each) => !each.summary);
const pairs = (versions: readonly Version[]) => versions.map(({ key, value }) => [key, value]);
const places = (all: readonly Pick<Change, 'key' | 'revision'>[]) =>
  all.map(({ key, revision }) => `${key}@${revision}`).sort();
const levelOf = (versions: readonly Version[]) => [
  ...new Set(versions.flatMap(({ key }) => /^\/app\/[^/]*\/?/.exec(key) ?? [])),
];

/** An action lists a key once, however often it has changed it. */
function isIn(action: { revisions: string; changes: { key: string }[] }, change: Change): boolean {
  const runs = action.revisions.split(',').map((run) => run.split('..').map(Number));
  return (
    action.changes.some(({ key }) => key === change.key) &&
    runs.some(([first = 0, last = first]) => first <= change.revision && change.revision <= last)
  );
}

/** The questions of all commands to one source. */
export function commandQuestions(life: Life, source: Source, live: Source): Question[] {
  const { location, walDirectory, last, logStart } = source;
  const wal = walDirectory === undefined ? '' : ` --wal-dir=${walDirectory}`;
  const from = `--from=${location}${wal} ${PATIENT_FLAGS.join(' ')}`;
  const question = (
    line: string,
    read: (stdout: string) => unknown,
    rest: Omit<Question, 'title' | 'ask'>,
    words = from,
  ): Question => ({
    ...rest,
    title: line,
    async ask() {
      const { stdout, stderr, exitCode } = await etcdkit(`${line} ${words}`);
      // For these commands, 1 is an answer.
      // With 7, the rest of the answer is printed too.
      const isAnswer =
        exitCode === 0 ||
        (exitCode === 7 && stdout !== '') ||
        (exitCode === 7 && /^grep/.test(line)) ||
        (exitCode === 1 && /^(diff|grep|wal grep)/.test(line));
      // An applied request lacks its revision if the WAL does not prove it.
      const doubts =
        stdout.match(/"compacted":[1-9]|"outcome":"unknown"|"applied","changed_keys"|maybe put/g) ??
        [];
      return { found: isAnswer ? read(stdout) : undefined, said: [stderr, ...doubts].join() };
    },
  });
  const keyValues = (text: string) => recordsOf(text).map(({ key, value }) => [key, value]);
  const changesAfter = (first: number) =>
    life.changes.filter(({ revision }) => first < revision && revision <= last);
  const kept = life.compacted + life.pick([0, 1, 5]);
  const pasts = [kept, life.compacted - life.pick([1, 3, 8])];
  const ofLog = `--from=${location}${wal}`;

  const ofSelection = ({ words, has }: Selection): Question[] => {
    const at = (revision: number) => life.at(revision).filter(({ key }) => has(key));
    const changes = (first: number) => changesAfter(first).filter(({ key }) => has(key));
    const differing = (first: number, second: number) =>
      [...new Set([...at(first), ...at(second)].map(({ key }) => key))]
        .filter(
          (key) => life.states[first]?.get(key)?.value !== life.states[second]?.get(key)?.value,
        )
        .sort();
    const keys = (text: string) =>
      recordsOf(text)
        .map(({ key }) => key)
        .sort();
    const start = logStart ?? life.compacted;
    const versions = places(changes(start).filter(({ value }) => value !== undefined));
    const isAfterStart = (line: string) => Number(line.split('@')[1]) > start;
    const revisions = [...new Set(changes(start).map(({ revision }) => revision))];
    return [
      question(`get ${words} -w=jsonl`, keyValues, { expected: pairs(at(last)) }),
      question(`grep token ${words} -l`, (text) => linesOf(text).sort(), {
        expected: at(last).map(({ key }) => key),
      }),
      question(
        `grep token ${words} -l --history`,
        (text) => linesOf(text).filter(isAfterStart).sort(),
        { expected: versions, isOfLog: true },
      ),
      question(`diff ${words} --to=${live.location} -w=jsonl`, keys, {
        expected: differing(last, live.last),
      }),
      question(
        `history ${words} --start-rev=${kept + 1} --actions -w=jsonl`,
        (text) =>
          places(
            changes(kept).filter((change) =>
              recordsOf(text).some((action) => isIn(action, change)),
            ),
          ),
        { expected: places(changes(kept)) },
      ),
      ...pasts.flatMap((past) => [
        question(`get ${words} --rev=${past} -w=jsonl`, keyValues, {
          expected: pairs(at(past)),
          needs: past,
          isPast: true,
        }),
        question(`diff ${words} --rev=${past} --to=${last} -w=jsonl`, keys, {
          expected: differing(past, last),
          needs: past,
        }),
        question(
          `history ${words} --start-rev=${past + 1} -w=jsonl`,
          (text) =>
            recordsOf(text)
              .map((each) => [each.key, each.mod_revision, each.value])
              .sort(),
          {
            expected: changes(past)
              .map(({ key, revision, value }) => [key, revision, value])
              .sort(),
            needs: past,
          },
        ),
      ]),
      ...(words === '/app/a'
        ? []
        : [
            question(
              `data du ${words} -w=json`,
              (text) => recordsOf(text).at(-1).total.keys,
              { expected: at(last).length, isOfDatabase: true },
              from.replace(wal, ''),
            ),
          ]),
      ...(logStart === undefined
        ? []
        : [
            // It also lists the requests that have asked for such a write in vain.
            question(
              `wal grep ${words} -w=json`,
              (text) =>
                recordsOf(text).flatMap((each) =>
                  revisions.includes(each.revision) ? each.revision : [],
                ),
              { expected: revisions, isOfLog: true },
              ofLog,
            ),
          ]),
    ];
  };

  const writesOf = (revision: number): Question =>
    question(
      `wal grep --rev=${revision} --summary --fields`,
      (text) => [...new Set(text.match(/(maybe )?put \/\S+/g))].sort(),
      {
        expected: life.changes
          .filter((each) => each.revision === revision)
          .map(({ key }) => `put ${key}`)
          .sort(),
        needs: revision - 1,
      },
      ofLog,
    );
  const latest = life.at(last);
  const oldest = latest.toSorted((a, b) => a.created - b.created)[0];
  const shop = latest.filter(({ key }) => key.includes('/shop/'));
  const manifests: Question = {
    title: 'manifests',
    expected: shop.map(({ value }) => /token\d+x/.exec(value)?.[0]).sort(),
    async ask() {
      const to = join(await tempDir(), 'shop');
      const { stderr } = await etcdkit(`manifests -n shop --to=${to} ${from}`);
      const files = (await readdir(to, { recursive: true })).filter((name) =>
        name.endsWith('.yaml'),
      );
      const texts = await Promise.all(files.map((name) => readFile(join(to, name), 'utf8')));
      return {
        found: texts
          .join()
          .match(/token\d+x/g)
          ?.sort(),
        said: stderr,
      };
    },
  };
  const asStored = { isOfDatabase: true };
  const ofFiles = [
    question(
      'top /app/ --prefix -w=json',
      (text) =>
        recordsOf(text)
          .map((each) => each.key ?? each.prefix)
          .sort(),
      { expected: levelOf(latest) },
    ),
    question(
      'hashkv -w=json',
      (text) => JSON.parse(text).hashRevision,
      { expected: last, ...asStored },
      location,
    ),
    question(
      'snapshot status -w=json',
      (text) => JSON.parse(text).revision,
      { expected: last, ...asStored },
      location,
    ),
  ];
  if (logStart !== undefined) {
    const lastOf = (text: string) => recordsOf(text).findLast((each) => each.revision)?.revision;
    ofFiles.push(question('dump-logs -w=json --outcomes', lastOf, { expected: last }, ofLog));
  }
  // A server sorts only the first keys by name, unless it is given an order.
  const order = source === live ? ' --order=ASCEND' : '';
  return [
    ...SELECTIONS.flatMap(ofSelection),
    ...(logStart === undefined ? [] : life.nested.map(writesOf)),
    question(`get / --prefix --sort-by=CREATE --limit=1${order} -w=jsonl`, keyValues, {
      expected: pairs(oldest ? [oldest] : []),
    }),
    question('ls /app/ -w=jsonl', (text) => recordsOf(text).map(({ key }) => key), {
      expected: levelOf(latest),
    }),
    question(
      'lease list',
      (text) =>
        linesOf(text)
          .slice(1)
          .map((id) => BigInt(`0x${id}`))
          .sort(),
      { expected: source.leases.toSorted() },
    ),
    manifests,
    question('holders -w=jsonl', (text) => [...new Set(text.match(/\/lock\/[\da-f]+/g))].sort(), {
      expected: latest.flatMap(({ key }) => (key.startsWith('/lock/') ? key : [])),
    }),
    question(
      'cp /app/ /copy/ --prefix --dry-run --without-leases -w=json',
      (text) => JSON.parse(text).copied,
      {
        expected: latest.filter(({ key }) => key.startsWith('/app/')).length,
      },
      `${from} --endpoints=${live.location}`,
    ),
    ...(source === live ? [] : ofFiles),
  ];
}

/** The questions of the web UI to one source. */
export function pageQuestions(life: Life, { last }: Source, { ask }: Ui): Question[] {
  const question = (
    title: string,
    read: () => Promise<unknown>,
    rest: Omit<Question, 'title' | 'ask'>,
  ): Question => ({
    ...rest,
    title: `ui ${title}`,
    async ask() {
      const [found, failure] = await read().then(
        (answer) => [answer, ''],
        (error: Error) => [undefined, error.message],
      );
      const { missing, notices, revisions } = await ask('overview');
      const compacted = revisions?.compacted ? 'compacted' : '';
      return { found, said: [failure, ...missing, ...notices, compacted].join('\n') };
    },
  });
  const changesAfter = (first: number) =>
    life.changes.filter(({ revision }) => first < revision && revision <= last);
  const latest = life.at(last);
  const valueAt = (revision: number, rest: Pick<Question, 'needs' | 'isPast'>) =>
    question(
      `value at ${revision}`,
      async () => [
        (await ask('value', { key: '/app/a', rev: rest.isPast ? `${revision}` : undefined })).value
          ?.text,
      ],
      { expected: [life.states[revision]?.get('/app/a')?.value], ...rest },
    );
  return [
    valueAt(last, {}),
    valueAt(life.compacted, { isPast: true }),
    question(
      'level',
      async () => (await ask('level', { prefix: '/app/' })).entries.map(({ name }) => name),
      { expected: levelOf(latest) },
    ),
    question('search', async () => places((await ask('search', { q: 'token' })).matches), {
      expected: places(latest),
    }),
    question(
      'actions',
      async () => {
        const listed = places((await ask('actions')).actions.flatMap(({ changes }) => changes));
        const made = places(life.changes);
        return {
          hasAny: listed.length > 0,
          invented: listed.filter((each) => !made.includes(each)),
        };
      },
      { expected: { hasAny: true, invented: [] } },
    ),
    ...[life.compacted, life.compacted - 3].map((past) =>
      question(
        `changes after ${past}`,
        async () => places((await ask('changes', { from: `${past + 1}`, routine: '1' })).changes),
        { expected: places(changesAfter(past)), needs: past },
      ),
    ),
  ];
}
