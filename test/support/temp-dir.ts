import { mkdtempSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished, vi } from 'vitest';

/** A new empty directory, and the function that removes it with its contents. */
export interface TempDir {
  readonly path: string;
  remove(): Promise<void>;
}

/** Creates a temporary directory that the caller removes. Use it in hooks such as `beforeAll`. */
export async function makeTempDir(): Promise<TempDir> {
  const path = await mkdtemp(join(tmpdir(), 'etcdkit-test-'));
  return { path, remove: () => rm(path, { recursive: true, force: true }) };
}

/** Creates a temporary directory that is removed when the running test ends. Returns its path. */
export async function tempDir(): Promise<string> {
  const directory = await makeTempDir();
  onTestFinished(() => directory.remove());
  return directory.path;
}

/** Gives the running test a TMPDIR of its own, in which it finds only its own temporary files. */
export function useOwnTmpdir(): void {
  const { TMPDIR } = process.env;
  const path = mkdtempSync(join(tmpdir(), 'etcdkit-test-'));
  vi.stubEnv('TMPDIR', path);
  onTestFinished(async () => {
    vi.stubEnv('TMPDIR', TMPDIR);
    await rm(path, { recursive: true, force: true });
  });
}
