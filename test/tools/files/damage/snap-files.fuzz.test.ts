import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import type { Fs } from '../../../../src/base/platform/files/fs.js';
import { MemoryFs } from '../../../../src/base/platform/files/memory-fs.js';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { decodeSnapshotFile } from '../../../../src/storage/snap/snapshot-file.js';
import { examineMember } from '../../../../src/tools/replay/examination/examine-member.js';
import { inspectLog } from '../../../../src/tools/wal/verify-log.js';
import { fileBytes, putFile } from '../../../storage/wal/support.js';
import { hasRealEtcd } from '../../../support/real-etcd.js';
import { SEED } from '../../../support/scale.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { tempDir } from '../../../support/temp-dir.js';
import { type Answer, answerOf } from './answers.js';
import { filesFor } from './budget.js';
import { damage } from './damage.js';
import {
  answerFor,
  type DirectoryOperation,
  exportIt,
  type Files,
  ourDirectory,
  serve,
  textOf,
} from './data-directories.js';
import { killedDirectory, realDirectory } from './foreign-directories.js';
import { dumpFrom, factsOf, SNAP_DIRECTORY, WAL_DIRECTORY } from './log-operations.js';
import { FIXTURE_VERSIONS } from './sound-files.js';
import { Tally } from './tally.js';

const MAX_FINDINGS = 20;

/** An operation on a directory in which the file `name` is damaged. */
interface Operation {
  readonly run: (files: Files, name: string) => Promise<Answer>;
  /**
   * The expected result. `same`: unchanged, because the file is not read. `without it`: as if the
   * file did not exist. `error`: the operation fails.
   */
  readonly expects: 'same' | 'without it' | 'error';
}

/** Runs an operation on files in memory, and checks that it changes none of them. */
function reading(work: (fs: Fs, name: string) => Promise<unknown>): Operation['run'] {
  return async (files, name) => {
    const fs = new MemoryFs();
    for (const directory of [WAL_DIRECTORY, SNAP_DIRECTORY]) {
      await fs.makeDirectory(directory, { recursive: true });
    }
    for (const [path, bytes] of files) await putFile(fs, `/${path}`, bytes);
    const answer = await answerOf(() => work(fs, name));
    for (const [path, bytes] of files) {
      if (!(await fileBytes(fs, `/${path}`)).equals(bytes)) {
        return { fault: new Error(`it changed ${path}`) };
      }
    }
    return answer;
  };
}

const READING: Readonly<Record<string, Operation>> = {
  'dump-logs': { run: reading((fs) => dumpFrom(fs, '')), expects: 'without it' },
  'dump-logs --start-snap': { run: reading(dumpFrom), expects: 'error' },
  'wal verify': {
    run: reading(async (fs) => factsOf(await inspectLog(fs, '/'))),
    expects: 'error',
  },
  verify: {
    run: working(async (dataDirectory) => {
      const { log, database } = await examineMember(nodeFs, { dataDirectory, isOfLog: true });
      if (log instanceof Error) throw log;
      const { hardState, lastIndex, snapshots } = log.outline;
      return { hardState, lastIndex, snapshots, position: database?.position };
    }),
    expects: 'same',
  },
};

/** Runs an operation on a data directory, and checks that it changes no `.snap` file. */
function working(operation: DirectoryOperation): Operation['run'] {
  return async (files) => {
    const parent = join(await tempDir(), 'parent');
    await mkdir(parent);
    const { answer, after } = await answerFor(files, operation, parent);
    for (const [path, bytes] of files) {
      if (path.endsWith('.snap') && after.get(path)?.equals(bytes) !== true) {
        return { fault: new Error(`it changed ${path}`) };
      }
    }
    return answer;
  };
}

const OURS: Readonly<Record<string, Operation>> = {
  ...READING,
  export: { run: working(exportIt), expects: 'same' },
  serve: { run: working(serve), expects: 'same' },
};

interface Case {
  readonly name: string;
  readonly files: () => Promise<Files>;
  readonly operations: Readonly<Record<string, Operation>>;
  readonly share: number;
  readonly runs: boolean;
}

const CASES: readonly Case[] = [
  {
    name: 'etcdkit',
    files: () => ourDirectory(['--snapshot-count=25']),
    operations: OURS,
    share: 0.003,
    runs: true,
  },
  ...FIXTURE_VERSIONS.map((version) => ({
    name: `an etcd ${version}`,
    files: () => killedDirectory(version),
    operations: READING,
    share: 0.005,
    runs: true,
  })),
  {
    name: 'the installed etcd with several snap files',
    files: () => realDirectory('terminate'),
    operations: READING,
    share: 0.01,
    runs: hasRealEtcd,
  },
];

/** Returns whether a changed `.snap` file still has the same content. */
function saysSame(original: Buffer, bytes: Buffer): boolean {
  try {
    expect(decodeSnapshotFile(bytes)).toEqual(decodeSnapshotFile(original));
    return true;
  } catch {
    return false;
  }
}

describe.each(CASES)('the snap files of $name, damaged', (given) => {
  const { name, operations, share, runs } = given;
  const tally = new Tally(`the snap files of ${name}`);
  afterAll(() => console.log(String(tally)));

  it.skipIf(!runs)('are skipped or reported by every operation on the directory', async () => {
    const sound = await given.files();
    const paths = [...sound.keys()].filter((path) => path.endsWith('.snap'));
    expect(paths.length).toBeGreaterThan(0);
    const findings: string[] = [];
    const count = filesFor(share);
    for (let round = 0; round < count && findings.length < MAX_FINDINGS; round++) {
      const seed = SEED + round;
      const path = paths[round % paths.length] ?? '';
      const original = sound.get(path) ?? Buffer.alloc(0);
      const { kind, bytes } = damage(original, seededRandom(seed));
      const isSame = saysSame(original, bytes);
      const file = path.split('/').at(-1) ?? '';
      tally.files++;
      for (const [operation, { run, expects }] of Object.entries(operations)) {
        const expected = await run(sound, file);
        const answer = await run(new Map([...sound, [path, bytes]]), file);
        const others = new Map([...sound].filter(([other]) => other !== path));
        const verdict = await judge(answer, expected, () => run(others, file));
        if (verdict !== undefined) tally.count(operation, verdict);
        else findings.push(`seed ${seed}, ${path}, ${kind}, ${operation}: ${textOf(answer)}`);

        async function judge(
          found: Answer,
          right: Answer,
          without: () => Promise<Answer>,
        ): Promise<string | undefined> {
          if (!('text' in right) || 'fault' in found) return undefined;
          if ('error' in found) {
            const isNamed = expects === 'error' && found.message.includes(file);
            return isNamed && !isSame ? found.error : undefined;
          }
          if (found.text === right.text) return isSame || expects !== 'error' ? 'same' : undefined;
          const other = isSame || expects !== 'without it' ? undefined : await without();
          return other && 'text' in other && other.text === found.text ? 'earlier' : undefined;
        }
      }
    }
    expect(findings).toEqual([]);
  });
});
