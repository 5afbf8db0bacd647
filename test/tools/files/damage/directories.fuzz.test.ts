import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { LMDB_FILE_NAME } from '../../../../src/storage/backend/lmdb.js';
import { readWal } from '../../../../src/storage/wal/reader.js';
import { fileHash } from '../../../../src/tools/files/database/file-hash.js';
import { defragmentDataDirectory } from '../../../../src/tools/files/members/defragment.js';
import { examineMember } from '../../../../src/tools/replay/examination/examine-member.js';
import { problemsIn } from '../../../../src/tools/replay/examination/finding.js';
import { SEED } from '../../../support/scale.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { tempDir } from '../../../support/temp-dir.js';
import { type Answer, ProblemsFound } from './answers.js';
import { filesFor } from './budget.js';
import { damage } from './damage.js';
import {
  answerFor,
  type DirectoryOperation,
  exportIt,
  type Files,
  isUntouched,
  ourDirectory,
  serve,
  textOf,
} from './data-directories.js';
import { restore } from './database-operations.js';
import { lmdbContent, withContentOf } from './extents.js';
import { ourDatabase, ourSnapshot } from './sound-files.js';
import { Tally } from './tally.js';

const MAX_FINDINGS = 20;
const DATABASE = `member/snap/${LMDB_FILE_NAME}`;

async function databaseFile(bytes: Buffer, path: string): Promise<Files> {
  return new Map([[path, bytes]]);
}

const defragment: DirectoryOperation = async (data) => {
  await defragmentDataDirectory(data, { lockTimeoutMillis: 1000 });
  return fileHash(nodeFs, data);
};

const verify: DirectoryOperation = async (dataDirectory) => {
  const { database, findings } = await examineMember(nodeFs, { dataDirectory });
  const [problem] = problemsIn(findings);
  if (problem !== undefined) throw new ProblemsFound(problem.text);
  return database?.position;
};

interface Case {
  readonly name: string;
  readonly files: () => Promise<Files>;
  readonly damaged: RegExp;
  readonly operation: DirectoryOperation;
  /**
   * Which files the operation may change. With `file`, it may change the damaged file if it
   * succeeds. With `all`, it may change any file, as a server does. By default it must change
   * nothing.
   */
  readonly changes?: 'file' | 'all';
  readonly share: number;
}

const CASES: readonly Case[] = [
  {
    name: 'snapshot restore of a snapshot that we saved',
    files: () => databaseFile(ourSnapshot().bytes, 'snapshot.db'),
    damaged: /snapshot/,
    operation: (data, output) => restore(nodeFs, join(data, 'snapshot.db'), 'etcdkit', output),
    share: 0.01,
  },
  {
    name: 'defrag of a bbolt file',
    files: () => databaseFile(ourDatabase().bytes, 'member/snap/db'),
    damaged: /db$/,
    operation: defragment,
    changes: 'file',
    share: 0.01,
  },
  {
    name: 'defrag of a database of ours',
    files: () => ourDirectory(),
    damaged: /lmdb$/,
    operation: defragment,
    changes: 'file',
    share: 0.005,
  },
  {
    name: 'export',
    files: () => ourDirectory(),
    damaged: /lmdb$|wal$/,
    operation: exportIt,
    share: 0.005,
  },
  {
    name: 'verify',
    files: () => ourDirectory(),
    damaged: /lmdb$|wal$/,
    operation: verify,
    share: 0.01,
  },
  {
    name: 'serve',
    files: () => ourDirectory(),
    damaged: /lmdb$|wal$/,
    operation: serve,
    changes: 'all',
    share: 0.003,
  },
];

describe.each(CASES)('$name, damaged', ({ name, operation, damaged, changes, share, ...rest }) => {
  const tally = new Tally(name);
  afterAll(() => console.log(String(tally)));

  it('gives the right answer or reports the damage, and does not change other files', async () => {
    const sound = await rest.files();
    const parent = await tempDir();
    const expected = (await answerFor(sound, operation, parent)).answer;
    expect(expected).toHaveProperty('text');
    const paths = [...sound.keys()].filter((path) => damaged.test(path));
    const findings: string[] = [];
    const count = filesFor(share);
    for (let round = 0; round < count && findings.length < MAX_FINDINGS; round++) {
      const random = seededRandom(SEED + round);
      const path = paths[round % paths.length] ?? '';
      const original = sound.get(path) ?? Buffer.alloc(0);
      const { kind, bytes } = damage(original, random);
      const files = new Map([...sound, [path, bytes]]);
      const found = await answerFor(files, operation, parent);
      const place = `seed ${SEED + round}, ${path}, ${kind}`;
      const isDone = 'text' in found.answer;
      tally.files++;
      const mayChange = changes === 'all' && (isDone || path.endsWith('.wal'));
      const rewritten = changes === 'file' && isDone ? path : undefined;
      if (!mayChange && !isUntouched(files, found.after, rewritten)) {
        findings.push(`${place}: changed files`);
      }
      if (found.output && !isDone) findings.push(`${place}: it left something`);
      const verdict = await judge(found.answer);
      if (verdict === undefined) findings.push(`${place}: ${textOf(found.answer)}`);
      else tally.count(name, verdict);

      async function judge(given: Answer): Promise<string | undefined> {
        if ('fault' in given) return undefined;
        if ('error' in given) return given.error;
        const isSame = (other: Answer) => 'text' in other && other.text === given.text;
        if (isSame(expected)) return 'same';
        const past = await reference(path, original, bytes);
        if (past === undefined) return undefined;
        const other = await answerFor(new Map([...sound, [path, past]]), operation, parent);
        return isSame(other.answer) ? (path.endsWith('.wal') ? 'earlier' : 'content') : undefined;
      }
    }
    expect(findings).toEqual([]);
  });
});

/**
 * Returns an undamaged file whose contents are an acceptable result of reading the damaged file.
 * Returns undefined if only the original contents are acceptable.
 */
async function reference(
  path: string,
  original: Buffer,
  bytes: Buffer,
): Promise<Buffer | undefined> {
  if (path === DATABASE) return withContentOf(original, bytes, lmdbContent(original));
  if (path === 'member/snap/db') return withContentOf(original, bytes, ourDatabase().content);
  if (!path.endsWith('.wal')) return undefined;
  // Keep the records before the torn one.
  const directory = await tempDir();
  await writeFile(join(directory, path.split('/').at(-1) ?? ''), bytes);
  const { tail } = await readWal(nodeFs, directory);
  return original.subarray(0, tail.offset);
}
