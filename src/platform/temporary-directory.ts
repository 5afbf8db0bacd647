import { rmSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Signals that end a process without an `exit` event if there is no listener. */
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** A directory that is removed when the process ends. */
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
  return {
    path,
    async remove() {
      await rm(path, { recursive: true, force: true });
      directories.delete(path);
      if (directories.size === 0) stopListening();
    },
  };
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
  for (const path of directories) rmSync(path, { recursive: true, force: true });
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
