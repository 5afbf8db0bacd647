import { aborted } from '../../../base/aborted.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { Client } from '../../../client/client.js';
import { isLostBefore } from '../../../client/concurrency/key-loss.js';
import type { Session as Lease } from '../../../client/concurrency/session.js';
import { deadlineError } from '../../../client/errors.js';
import type { RangeResponse } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { abortedBySignals, ETCD_SIGNALS } from '../../terminal/interruption.js';

/**
 * The waiting that `lock` and `elect` share. Both hold a key that is attached to a lease, so any
 * wait must fail as soon as the lease is lost. After a signal, the command has a limited time to
 * delete its key, so that it ends even if no server answers.
 */
export class LeasedWork {
  /** Aborted when the user asks the command to end. */
  readonly interrupted: AbortSignal = abortedBySignals(ETCD_SIGNALS);
  readonly #client: Client;
  readonly #lease: Lease;
  readonly #limitMillis: number;

  /**
   * @param limitMillis how long {@link wait} goes on after a signal such as Ctrl-C, and how long
   *   {@link finish} waits
   */
  constructor(client: Client, lease: Lease, limitMillis: number) {
    this.#client = client;
    this.#lease = lease;
    this.#limitMillis = limitMillis;
  }

  /**
   * Waits for `work`, which must end soon after a signal.
   * @param lostText message of the failure if the lease is lost first
   * @throws CommandFailure, CallError
   */
  wait<Result>(work: Promise<Result>, lostText: string): Promise<Result> {
    const lost = aborted(this.#lease.lost).then(() => {
      throw new CommandFailure(ExitCode.Error, lostText);
    });
    const late = aborted(this.interrupted).then(() => this.#limit());
    return Promise.race([work, lost, late]);
  }

  /**
   * Holds a key until a signal arrives.
   * @param read the response that shows the key
   * @throws CommandFailure with `lostText` if the lease or the key is lost first
   */
  async hold({ header, kvs: [held] }: RangeResponse, lostText: string): Promise<void> {
    const isLost =
      held === undefined ||
      (await this.wait(
        isLostBefore(this.interrupted, this.#client, held, header?.revision ?? 0),
        lostText,
      ));
    if (isLost) throw new CommandFailure(ExitCode.Error, lostText);
  }

  /**
   * Waits for the request with which the command gives up its key before it ends.
   * @throws CallError if there is no answer in time
   */
  finish<Result>(request: Promise<Result>): Promise<Result> {
    return Promise.race([request, this.#limit()]);
  }

  #limit(): Promise<never> {
    return new Promise((_, reject) => {
      nodeClock.setTimer(this.#limitMillis, () => reject(deadlineError(this.#client.diagnoses())));
    });
  }
}
