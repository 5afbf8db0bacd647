import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { removeAtExit } from './removal-at-exit.js';

/** A private directory that is removed when the process ends, in whatever way. */
export interface TemporaryDirectory {
  readonly path: string;
  remove(): Promise<void>;
}

/** @param prefix prefix of the directory name */
export async function temporaryDirectory(prefix: string): Promise<TemporaryDirectory> {
  const path = await mkdtemp(join(tmpdir(), prefix));
  const keepAtExit = removeAtExit(path);
  const dismissGuard = guard(path);
  return {
    path,
    async remove() {
      await rm(path, { recursive: true, force: true });
      dismissGuard();
      keepAtExit();
    },
  };
}

/**
 * Starts a shell that removes the directory when this process has ended, because the directory may
 * hold decrypted data and no handler runs after SIGKILL. The shell notices the end by its closed
 * standard input. Returns a function that stops the shell.
 */
function guard(path: string): () => void {
  const shell = spawn('/bin/sh', ['-c', 'read _; exec rm -rf -- "$0"', path], {
    stdio: ['pipe', 'ignore', 'ignore'],
    // In a session of its own, so that signals to this process group do not reach it.
    detached: true,
  });
  // On a system without a shell, only `removeAtExit` removes the directory.
  shell.on('error', () => {});
  shell.unref();
  return () => shell.kill();
}
