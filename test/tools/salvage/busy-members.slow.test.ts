import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import Salvage from '../../../src/commands/salvage.js';
import { appendHash } from '../../../src/storage/snap/snapshot-checksum.js';
import { runCommand } from '../../support/run-command.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import {
  type BusyMember,
  busyMember,
  DATABASE_FILE,
  LOG_FILE,
  type Moment,
  PAGE_BYTES,
  SNAP_FILE,
} from './busy-member.js';
import { keysIn, type SalvageJson } from './support.js';
import { useUnsyncedFiles } from './unsynced-files.js';

const COUNT = scaled(6);
/** A commit points to a subtree of another time, or the database has later rows than the log. */
const HARD_SEEDS = [19, 27, 46, 47, 50, 59];
const ZEROS = '\0'.repeat(PAGE_BYTES);

let member: BusyMember;
beforeAll(async () => {
  member = await busyMember();
});

interface Files {
  readonly text: string;
  /** As in a `Moment`; undefined for a page of zeros. */
  readonly pages: readonly (number | undefined)[];
  /** The moment of the log. All writes up to it must survive. */
  readonly logged: Moment;
  /** The latest moment of any page. Writes up to it may survive. */
  readonly latest: Moment;
}

it.each([...new Set([...Array.from({ length: COUNT }, (_, at) => SEED + at), ...HARD_SEEDS])])(
  'salvage keeps what the files of a busy member have, and admits the rest (seed %i)',
  async (seed) => {
    useUnsyncedFiles();
    const random = seededRandom(seed);
    const at = 1 + random.integer(member.moments.length - 1);
    const files = seed % 4 === 0 ? withBadPages(at, random) : slowCopy(at, random);
    const directory = await write(files);
    const alone = await check(directory, files);
    const backup = random.integer(3) > 0 ? member.early : momentAt(random.integer(at));
    const backed = await check(directory, files, backup);
    const spoiled = [...stateAt(files.latest.revision).keys()].filter(
      (key) => backed.includes(key) && !alone.includes(key),
    );
    assert.deepEqual(spoiled, [], `${files.text}: the backup has spoiled keys`);
  },
);

it('salvage finds no fault in the files of one moment, also right after a compaction', async () => {
  useUnsyncedFiles();
  for (const moment of member.moments.filter((_, at) => at % 6 === 5)) {
    const directory = await write({
      text: '',
      pages: moment.pages,
      logged: moment,
      latest: moment,
    });
    const to = join(await tempDir(), 'new');
    const { stdout } = await runCommand(Salvage, [directory, '--to', to, '-w=json']);
    expect(JSON.parse(stdout)).toMatchObject({
      exact: true,
      faults: [],
      revision: moment.revision,
    });
  }
});

function momentAt(at: number): Moment {
  return member.moments[Math.min(at, member.moments.length - 1)] as Moment;
}

/** Reads the database from its first page to its last while etcd writes, as `cp` does. */
function slowCopy(at: number, random: Random): Files {
  const span = 1 + random.integer(random.integer(2) === 0 ? 3 : 25);
  const latest = momentAt(at + span);
  const pauses = Array.from({ length: span }, () => 2 + random.integer(latest.pages.length - 2));
  if (random.integer(2) === 0) pauses.fill(2, 0, random.integer(span + 1));
  const pages = latest.pages.map(
    (_, page) => momentAt(at + pauses.filter((pause) => pause <= page).length).pages[page],
  );
  const isLogFirst = random.integer(3) === 0;
  const text = `copy from moment ${at} to ${at + span}, ${isLogFirst ? 'after' : 'before'} the log`;
  return { text, pages, logged: isLogFirst ? momentAt(at) : latest, latest };
}

/** The disk of a stopped member has zeroed some pages, or has lost their last writes. */
function withBadPages(at: number, random: Random): Files {
  const latest = momentAt(at);
  const older = random.integer(2) === 0 ? momentAt(random.integer(at)).pages : [];
  const hit = Array.from({ length: 8 }, () => random.integer(latest.pages.length));
  const pages = latest.pages.map((id, page) => (hit.includes(page) ? older[page] : id));
  const text = `${older.length > 0 ? 'stale' : 'zeroed'} pages ${hit} at moment ${at}`;
  return { text, pages, logged: latest, latest };
}

function databaseOf({ pages }: Pick<Files, 'pages'>): string {
  return pages.map((id) => (id === undefined ? ZEROS : member.pages[id])).join('');
}

async function write(files: Files): Promise<string> {
  const directory = await tempDir();
  const log = member.log.slice(0, files.logged.logBytes).padEnd(2 ** 21, '\0');
  const contents = {
    [DATABASE_FILE]: databaseOf(files),
    [LOG_FILE]: log,
    [SNAP_FILE]: member.snap,
  };
  for (const [name, content] of Object.entries(contents)) {
    await mkdir(dirname(join(directory, name)), { recursive: true });
    await writeFile(join(directory, name), content, 'latin1');
  }
  return directory;
}

/** Returns the last change of each key that exists at a revision. */
function stateAt(last: number): Map<string, { revision: number; value: string }> {
  const state = new Map();
  for (const [revision, key, value] of member.changes.filter(([revision]) => revision <= last)) {
    if (value === undefined) state.delete(key);
    else state.set(key, { revision, value });
  }
  return state;
}

/** Salvages the files, compares the result with what clients were told, and returns the wrong keys. */
async function check(directory: string, files: Files, backup?: Moment): Promise<string[]> {
  const scratch = await tempDir();
  const [to, backupPath] = [join(scratch, 'new'), join(scratch, 'backup.db')];
  if (backup !== undefined) {
    await writeFile(backupPath, databaseOf(backup), 'latin1');
    await appendHash(nodeFs, backupPath);
  }
  const flags = ['--to', to, '-w=json', ...(backup ? ['--backup', backupPath] : [])];
  const { stdout, stderr, exitCode } = await runCommand(Salvage, [directory, ...flags]);
  assert(exitCode === 0 || exitCode === 7, stderr);
  const report: SalvageJson = JSON.parse(stdout);
  const { key_counts, used, faults, losses } = report;
  const summary = JSON.stringify({ key_counts, used, faults, losses: losses.slice(0, 5) });
  const context = `${files.text}, backup of revision ${backup?.revision}: ${summary}`;
  const fail = (what: string, named: readonly string[]) =>
    assert(named.length === 0, `${named.length} ${what}, such as ${named[0]}; ${context}`);

  const keys = await keysIn(to);
  // An exact result is the state at one revision. In any other, a key may also have a later change.
  const first = Math.max(files.logged.revision, report.exact ? report.revision : 0);
  const last = report.exact ? first : files.latest.revision;
  const truth = stateAt(first);
  const later = member.changes.filter(([revision]) => revision > first && revision <= last);
  const wrong = [...new Set([...keys.keys(), ...truth.keys()])].filter(
    (key) =>
      keys.get(key) !== truth.get(key)?.value &&
      !later.some(([, changed, value]) => changed === key && value === keys.get(key)),
  );
  const listed = new Set([...report.unchecked_keys, ...report.uncertain_keys].map(atob));
  fail(
    'confirmed keys are wrong',
    wrong.filter((key) => keys.has(key) && !listed.has(key)),
  );
  // Changed bytes in an unchecked value cannot be seen, but a missing or revived key must be.
  if (report.exact)
    fail(
      'keys are missing or back in silence',
      wrong.filter((key) => keys.has(key) !== truth.has(key)),
    );

  const unchanged = wrong.filter((key) => !later.some(([, changed]) => changed === key));
  const writtenAt = (key: string) => truth.get(key)?.revision ?? Number.NaN;
  fail(
    'keys are right in the backup',
    unchanged.filter((key) => writtenAt(key) <= (backup?.revision ?? 0)),
  );
  // The log need not tell which of its puts belongs to a row whose last pages were overwritten.
  const isGarbled = (key: string) =>
    report.uncertain_keys.includes(btoa(key)) && !/^(after \d+\.+)?$/.test(keys.get(key) ?? '');
  fail(
    'keys are right in the log',
    unchanged.filter((key) => writtenAt(key) > momentAt(0).revision && !isGarbled(key)),
  );
  if (backup !== undefined && backup !== member.early)
    fail('keys follow from the backup and the log', unchanged);
  assert(
    !losses.some(({ text }) => text.includes('skipped or repeated')),
    `false diagnosis; ${context}`,
  );
  return wrong;
}
