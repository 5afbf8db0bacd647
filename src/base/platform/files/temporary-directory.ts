import { spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Signals that end a process without an `exit` event if there is no listener. */
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;

/** A write that is under way can create a file while its directory is being removed. */
const RETRIES = 3;

/** A private directory that is removed when the process ends, in whatever way. */
export interface TemporaryDirectory {
  readonly path: string;
  remove(): Promise<void>;
}

const directories = new Set<string>();

/** @param prefix prefix of the directory name */
export async function temporaryDirectory(prefix: string): Promise<TemporaryDirectory> {
  const path = await mkdtemp(join(tmpdir(), prefix));
  if (directories.size === 0) listen();
  directories.add(path);
  const dismissGuard = guard(path);
  return {
    path,
    async remove() {
      await rm(path, { recursive: true, force: true });
      dismissGuard();
      directories.delete(path);
      if (directories.size === 0) stopListening();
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
  // On a system without a shell, only the handlers below remove the directory.
  shell.on('error', () => {});
  shell.unref();
  return () => shell.kill();
}

function listen(): void {
  process.on('exit', removeAll);
  for (const signal of SIGNALS) process.on(signal, endBy);
}

function stopListening(): void {
  process.off('exit', removeAll);
  for (const signal of SIGNALS) process.off(signal, endBy);
}

function removeAll(): void {
  for (const path of directories)
    rmSync(path, { recursive: true, force: true, maxRetries: RETRIES });
}

/**
 * Removes the directories and lets the signal end the process. If the signal has other listeners,
 * they decide what happens, and the directories are removed on the `exit` event instead.
 */
function endBy(signal: NodeJS.Signals): void {
  if (process.listenerCount(signal) > 1) return;
  removeAll();
  stopListening();
  process.kill(process.pid, signal);
}
