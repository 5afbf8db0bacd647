import { execFile, spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { tempDir } from './temp-dir.js';

const SOURCE = fileURLToPath(new URL('faulty-disk.c', import.meta.url));

/** Without a C compiler the tests that need it are skipped, except in CI. */
export const hasFaultyDisk: boolean =
  process.platform === 'linux' &&
  (spawnSync('gcc', ['--version']).status === 0 || process.env.CI === 'true');

export interface FaultyDisk {
  /** The variables that put a process on this disk. */
  readonly environment: Readonly<Record<string, string>>;
  begin(fault: 'hang' | 'fail'): void;
  end(fault: 'hang' | 'fail'): void;
}

/** Returns a disk whose syncs hang or fail on request. */
export async function faultyDisk(): Promise<FaultyDisk> {
  const directory = await tempDir();
  const library = join(directory, 'faulty-disk.so');
  await promisify(execFile)('gcc', ['-shared', '-fPIC', '-o', library, SOURCE]);
  return {
    environment: { LD_PRELOAD: library, FAULTY_DISK: directory, UV_USE_IO_URING: '0' },
    begin: (fault) => writeFileSync(join(directory, fault), ''),
    end: (fault) => rmSync(join(directory, fault)),
  };
}
