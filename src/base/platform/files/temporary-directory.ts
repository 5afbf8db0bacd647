import { spawn } from 'node:child_process';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { IS_WINDOWS } from '../system.js';
import { nodeFs } from './node-fs.js';
import { removeAtExit } from './removal-at-exit.js';

/**
 * The watchdog for Windows, which has no /bin/sh. It retries the removal, because the files of a
 * process that has ended stay open a moment longer than its pipe.
 */
const WATCHDOG_SCRIPT = `process.stdin.resume().on('close', () => require('node:fs').rmSync(
  process.argv[1], { recursive: true, force: true, maxRetries: 10 }))`;

/** A private directory that is removed when the process ends, in whatever way. */
export interface TemporaryDirectory {
  readonly path: string;
  remove(): Promise<void>;
}

/**
 * @param prefix prefix of the directory name
 * @param parent where the directory is created
 */
export async function temporaryDirectory(
  prefix: string,
  parent: string = tmpdir(),
): Promise<TemporaryDirectory> {
  const path = await mkdtemp(join(parent, prefix));
  const keepAtExit = removeAtExit(path);
  const stopWatchdog = startWatchdog(path);
  return {
    path,
    async remove() {
      await nodeFs.removeTree(path);
      stopWatchdog();
      keepAtExit();
    },
  };
}

/**
 * Starts a shell that removes the directory when this process has ended, because the directory may
 * hold decrypted data and no handler runs after SIGKILL. The shell notices the end by its closed
 * standard input. Returns a function that stops the shell. The shell must outlive this process, and
 * nobody waits for its result, so it is started with `spawn` and not with execa.
 */
function startWatchdog(path: string): () => void {
  const [program, argv] = IS_WINDOWS
    ? [process.execPath, ['-e', WATCHDOG_SCRIPT]]
    : ['/bin/sh', ['-c', 'read _; exec rm -rf -- "$0"']];
  const shell = spawn(program, [...argv, resolve(path)], {
    // Windows could not remove a directory that the watchdog works in.
    cwd: tmpdir(),
    // The options may load a debugger or a test runner.
    env: { ...process.env, NODE_OPTIONS: '' },
    windowsHide: true,
    stdio: ['pipe', 'ignore', 'ignore'],
    // In a session of its own, so that signals to this process group do not reach it.
    detached: true,
  });
  // On a system without a shell, only `removeAtExit` removes the directory.
  shell.on('error', () => {});
  shell.unref();
  return () => shell.kill();
}
