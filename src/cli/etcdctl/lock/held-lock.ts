/**
 * Acquires and holds a lock for the command `lock`. Each client that wants the lock writes a key
 * below the lock's name, and the client with the oldest key holds the lock. The key is attached to
 * a lease, so the lock becomes free by itself if this process dies.
 */

import { argumentBytes } from '../../../base/argument-bytes.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { Lock, LockError } from '../../../client/concurrency/lock.js';
import { Session as Lease } from '../../../client/concurrency/session.js';
import type { ClientContext } from '../../bases/client-command.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import type { Terminal } from '../../terminal/terminal.js';
import { LeasedWork } from './leased-work.js';

/** etcdctl's message if the lease expires while the command waits for the lock. */
const EXPIRED = 'mutex: session is expired';

export interface HeldLock {
  readonly lock: Lock;
  /**
   * Further requests are awaited through this object, so that the command does not hang in one
   * after the lock's lease is lost or the user has pressed Ctrl-C.
   */
  readonly work: LeasedWork;
}

interface LockRequest {
  readonly name: string;
  readonly ttlSeconds: number;
  /** How long to wait while another client holds the lock; undefined for no limit. */
  readonly maxWaitMillis: number | undefined;
}

/**
 * Returns the lock, or undefined if another client still holds it after `maxWaitMillis`.
 * @throws CommandFailure if the lease expires first
 */
export async function acquireLock(
  { client, session }: ClientContext,
  { name, ttlSeconds, maxWaitMillis }: LockRequest,
): Promise<HeldLock | undefined> {
  const started = nodeClock.monotonicMillis();
  const callMillis = session.flags['command-timeout'];
  // Even with `--try`, which waits 0 ms for the lock, the cluster gets the usual time to answer.
  const options =
    maxWaitMillis === undefined
      ? {}
      : { deadlineMillis: started + Math.max(maxWaitMillis, callMillis) };
  const lease = await Lease.open(client, ttlSeconds, options);
  const work = new LeasedWork(client, lease, callMillis);
  const lock = new Lock(lease, argumentBytes(name));
  if (maxWaitMillis === undefined) {
    await work.wait(lock.acquire({ signal: work.interrupted }), EXPIRED);
    return { lock, work };
  }
  if (await acquireUntil(started + maxWaitMillis, lock, work)) return { lock, work };
  // Revoking the lease deletes our key, which takes us out of the queue of waiting clients.
  await work.finish(lease.close());
  return undefined;
}

/** Tries once, then waits until `endMillis`. Returns whether the lock was acquired. */
async function acquireUntil(endMillis: number, lock: Lock, work: LeasedWork): Promise<boolean> {
  const { interrupted: signal } = work;
  try {
    await work.finish(lock.tryAcquire());
    return true;
  } catch (error) {
    if (!(error instanceof LockError)) throw error;
  }
  const millis = endMillis - nodeClock.monotonicMillis();
  if (millis <= 0) return false;
  const late = new Promise<boolean>((resolve) => nodeClock.setTimer(millis, () => resolve(false)));
  return work.wait(Promise.race([lock.acquire({ signal }).then(() => true), late]), EXPIRED);
}

/**
 * Prints the key of the lock, holds the lock until a signal arrives, and releases it.
 * @throws CommandFailure if the lock is lost first
 */
export async function holdUntilSignal(
  { lock, work }: HeldLock,
  { client, printer }: ClientContext,
  terminal: Terminal,
): Promise<void> {
  const response = await work.wait(client.kv.range({ key: lock.key }), 'session expired');
  if (response.kvs.length === 0) throw new CommandFailure(ExitCode.Error, 'lock lost on init');
  terminal.out(printer.get(response));
  await work.hold(response, 'session expired');
  await work.finish(lock.release());
}
