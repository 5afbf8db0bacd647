import { copyFile, mkdir, readdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { hasRealEtcd } from '../support/real-etcd.js';
import { runBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';
import { type RestoreOutcome, realRestore, unpackSnapshot } from './snapshot-restore.js';

/**
 * Command lines that the programs of etcd and etcdkit refuse with the same error, apart from
 * wording that has changed since 3.4.
 */
const REFUSED: readonly [string, readonly string[], ((text: string) => string)?][] = [
  ['no file', []],
  ['two files', ['{source}', '{source}']],
  ['a file that is not there', ['{missing}', '--data-dir', '{new}']],
  ['a file without a hash', ['{bare}', '--data-dir', '{new}']],
  ['a file with a wrong hash', ['{flipped}', '--data-dir', '{new}']],
  [
    'a data directory in use',
    ['{source}', '--data-dir', '{used}'],
    // An empty directory has been allowed since 3.5.
    (text) => text.replace(/exists$/, 'not empty or could not be read'),
  ],
  ['a log directory in use', ['{source}', '--data-dir', '{new}', '--wal-dir', '{used}']],
  [
    'a name that is not in the cluster',
    [
      '{source}',
      '--data-dir',
      '{new}',
      '--name',
      'zz',
      '--initial-cluster',
      'default=http://localhost:2380',
    ],
  ],
  ['an invalid URL', ['{source}', '--data-dir', '{new}', '--initial-cluster', 'default=localhost']],
  [
    'a URL given twice',
    [
      '{source}',
      '--data-dir',
      '{new}',
      '--initial-cluster',
      ',default=http://localhost:2380,default=http://localhost:2380',
    ],
  ],
  ['a member without a URL', ['{source}', '--data-dir', '{new}', '--initial-cluster', 'default']],
  [
    'invalid advertised URLs',
    ['{source}', '--data-dir', '{new}', '--initial-advertise-peer-urls', 'http://localhost'],
  ],
  [
    'a URL of two members',
    [
      '{source}',
      '--data-dir',
      '{new}',
      '--initial-cluster',
      'default=http://127.0.0.1:2380,default2=http://127.0.0.1:2380',
      '--initial-advertise-peer-urls',
      'http://127.0.0.1:2380',
    ],
  ],
  [
    'more URLs than are advertised',
    [
      '{source}',
      '--data-dir',
      '{new}',
      '--initial-cluster',
      'default=http://127.0.0.1:2380,default=http://127.0.0.1:2381',
      '--initial-advertise-peer-urls',
      'http://127.0.0.1:2380',
    ],
  ],
  [
    'fewer URLs than are advertised',
    [
      '{source}',
      '--data-dir',
      '{new}',
      '--initial-cluster',
      'default=http://127.0.0.1:2380',
      '--initial-advertise-peer-urls',
      'http://127.0.0.1:2380,http://127.0.0.1:2381',
    ],
  ],
];

/** Returns the line with the error; log lines come before it. */
function errorLine(stderr: string): string | undefined {
  return stderr.split('\n').findLast((line) => line.startsWith('Error: '));
}

describe.skipIf(!hasRealEtcd)('a restore that etcdctl refuses', () => {
  it.each(REFUSED)(
    'is refused with the same error, and leaves no files: %s',
    async (_, argv, edit) => {
      const directory = await tempDir();
      const source = await unpackSnapshot('v3.4.23', directory);
      const paths: Record<string, string> = {
        source,
        missing: join(directory, 'missing.db'),
        bare: join(directory, 'bare.db'),
        flipped: join(directory, 'flipped.db'),
        used: join(directory, 'used'),
        new: join(directory, 'new'),
      };
      const size = (await readFile(source)).length;
      await copyFile(source, paths.bare ?? '');
      await truncate(paths.bare ?? '', size - 32);
      const flipped = await readFile(source);
      flipped[size - 40] = (flipped[size - 40] ?? 0) ^ 1;
      await writeFile(paths.flipped ?? '', flipped);
      await mkdir(paths.used ?? '');
      await writeFile(join(paths.used ?? '', 'file'), '');
      const filled = argv.map((word) =>
        word.replace(/\{(\w+)\}/, (_all, name) => paths[name] ?? ''),
      );
      const before = await readdir(directory);
      const outcomes: Record<string, RestoreOutcome> = {};
      for (const program of ['etcdctl', 'etcdutl', 'etcdkit'] as const) {
        const { exitCode, stderr } = await runBinary(program, ['snapshot', 'restore', ...filled]);
        outcomes[program] = { exitCode: Number(exitCode), stderr };
        expect(await readdir(directory)).toEqual(before);
      }
      // The real program runs last, because it may leave files.
      const expected = await realRestore(filled);
      const told = errorLine(expected.stderr) ?? '';
      for (const [program, { exitCode, stderr }] of Object.entries(outcomes)) {
        expect(exitCode, program).toBe(expected.exitCode);
        expect(errorLine(stderr), program).toBe(edit?.(told) ?? told);
      }
      expect(outcomes.etcdctl?.stderr).toMatch(
        /^Deprecated: Use `etcdutl snapshot restore` instead\.\n\n/,
      );
      expect(outcomes.etcdutl?.stderr).not.toContain('Deprecated');
    },
  );

  it('requires both flags to bump the revision', async () => {
    for (const flag of ['--bump-revision=1', '--mark-compacted']) {
      const argv = ['snapshot', 'restore', 'x.db', flag];
      expect(await runBinary('etcdutl', argv)).toMatchObject({
        exitCode: 128,
        stderr: 'Error: --mark-compacted required if --revision-bump > 0\n',
      });
    }
  });
});
