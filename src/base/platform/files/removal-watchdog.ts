import { spawn } from 'node:child_process';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { IS_WINDOWS } from '../system.js';

/**
 * The watchdog for Windows, which has no /bin/sh. It retries the removal, because the files of a
 * process that has ended stay open a moment longer than its pipe.
 */
const WATCHDOG_SCRIPT = `process.stdin.resume().on('close', () => require('node:fs').rmSync(
  process.argv[1], { recursive: true, force: true, maxRetries: 10 }))`;

/** A child that ends with this process, such as a real etcd, may add a file during the removal. */
const WATCHDOG_COMMAND = 'read _; rm -rf -- "$0" || { sleep 1; rm -rf -- "$0"; }';

/**
 * Starts a shell that removes the directory when this process has ended, because the directory may
 * hold decrypted data and no handler runs after SIGKILL. The shell notices the end by its closed
 * standard input. Returns a function that stops the shell. The shell must outlive this process, and
 * nobody waits for its result, so it is started with `spawn` and not with execa.
 */
export function startWatchdog(path: string): () => void {
  const [program, argv] = IS_WINDOWS
    ? [process.execPath, ['-e', WATCHDOG_SCRIPT]]
    : ['/bin/sh', ['-c', WATCHDOG_COMMAND]];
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
  // On a system without a shell, the next run removes the directory.
  shell.on('error', () => {});
  shell.unref();
  return () => shell.kill();
}
