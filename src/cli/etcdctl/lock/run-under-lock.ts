/**
 * Runs the program of `lock NAME PROGRAM`. The lock can be lost while the program runs, for example
 * if its lease expires during a network outage. Another client may then have held the lock at the
 * same time, so the command must not exit with 0.
 */

import { aborted } from '../../../base/aborted.js';
import { heldAt, isLostBefore } from '../../../client/concurrency/key-loss.js';
import type { Lock } from '../../../client/concurrency/lock.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { ETCD_SIGNALS, ignoringSignals } from '../../terminal/interruption.js';
import type { Terminal } from '../../terminal/terminal.js';
import type { HeldLock } from './held-lock.js';

interface LossOptions {
  /** Whether the program gets SIGTERM when the lock is lost. Otherwise there is only a warning. */
  readonly stopsOnLoss: boolean;
  /** Time between that SIGTERM and SIGKILL. */
  readonly graceMillis: number;
}

/**
 * Runs a program, and releases the lock when the program has ended.
 * @throws CommandFailure with the program's exit code if it failed, or if the lock was lost
 */
export async function runUnderLock(
  words: readonly string[],
  { lock, work }: HeldLock,
  terminal: Terminal,
  { stopsOnLoss, graceMillis }: LossOptions,
): Promise<void> {
  const { runProgram } = await import('../../terminal/run-program.js');
  const programEnded = new AbortController();
  const lost = watchForLoss(lock, programEnded.signal, () => {
    const next = stopsOnLoss ? 'stopping the command' : 'the command is still running';
    const cause = 'its lease has expired or its key was deleted';
    terminal.error(`Warning: the lock is lost because ${cause}; ${next}.\n`);
  });
  const environment = {
    ETCD_LOCK_KEY: lock.key.toString(),
    ETCD_LOCK_REV: String(lock.header?.revision ?? 0),
    // As in etcdctl, variables that already exist take precedence.
    ...terminal.environment,
  };
  const stop = stopsOnLoss ? { signal: lost, graceMillis } : undefined;
  const failure = await ignoringSignals(
    () => runProgram(words, environment, { stop }),
    ETCD_SIGNALS,
  );
  programEnded.abort();
  const wasHeldThroughout = await work.finish(checkAndRelease(lock)).catch((error: unknown) => {
    if (failure === undefined && !lost.aborted) throw error;
    // The program's failure or the loss of the lock matters more to the user than a failed release.
    // The lock becomes free anyway when its lease expires.
    return false;
  });
  if (stopsOnLoss && lost.aborted) {
    throw new CommandFailure(ExitCode.LockLost, 'the lock was lost, so the command was stopped');
  }
  if (failure !== undefined) throw new CommandFailure(failure.exitCode, failure.message);
  if (wasHeldThroughout) return;
  throw new CommandFailure(ExitCode.LockLost, 'the lock was lost while the command ran', {
    hint: 'another client may have held it in the meantime; --stop-on-loss stops a command that loses its lock',
  });
}

/**
 * Returns a signal that is aborted if the lock's lease expires or its key is deleted before `until`
 * is aborted. `onLoss` is called once, just before that.
 */
function watchForLoss(lock: Lock, until: AbortSignal, onLoss: () => void): AbortSignal {
  const { client, lost: leaseLost } = lock.session;
  const loss = new AbortController();
  const lose = (): void => {
    if (loss.signal.aborted || until.aborted) return;
    onLoss();
    loss.abort();
  };
  void aborted(leaseLost).then(lose);
  // Watch the lock's key for its deletion. If that watch fails, a deletion would go unnoticed, so
  // the lock counts as lost in that case too.
  isLostBefore(until, client, lock, lock.header?.revision ?? 0).then(lose, lose);
  return loss.signal;
}

/**
 * Releases the lock, and returns whether its key had existed without a break. This asks the
 * cluster, because the news of a loss may not have reached this process yet.
 */
async function checkAndRelease(lock: Lock): Promise<boolean> {
  const revision = await heldAt(lock.session.client, lock);
  await lock.release();
  return revision !== undefined;
}
