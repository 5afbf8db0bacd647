import { humanizeBytes } from '../../base/go-format.js';
import type { Logger } from '../../base/logger.js';
import { etcdError } from '../../protocol/proto/errors.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  type AlarmRequest,
  AlarmType,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { AlarmStore } from './alarm-store.js';
import type { Quota } from './quota.js';

export interface SpaceGuardOptions {
  readonly quota: Quota;
  readonly alarms: AlarmStore;
  readonly localMemberId: bigint;
  readonly logger: Logger;
  /** Proposes an alarm request to the Raft log. */
  readonly propose: (request: AlarmRequest) => Promise<unknown>;
}

/** Refuses requests that exceed the backend's quota, and raises the NOSPACE alarm. */
export class SpaceGuard {
  readonly #options: SpaceGuardOptions;

  constructor(options: SpaceGuardOptions) {
    this.#options = options;
  }

  /**
   * Checks that a request fits into the quota. If it does not, raises the alarm and then throws.
   * @param cost estimated number of bytes that the request adds to the backend
   * @throws EtcdError NoSpace
   */
  async require(cost: number): Promise<void> {
    if (this.#options.quota.allows(cost)) return;
    await this.raise();
    throw etcdError('NoSpace');
  }

  /**
   * Raises the alarm unless it is active. An error is only logged: the client whose request
   * exceeded the quota gets NoSpace in any case, and the next such request tries again.
   * @param explain logs the reason
   */
  async raise(explain: () => void = () => this.#explainQuota()): Promise<void> {
    const { alarms, localMemberId, logger, propose } = this.#options;
    if (alarms.has(AlarmType.NOSPACE)) return;
    explain();
    try {
      await propose({
        action: AlarmAction.ACTIVATE,
        memberID: localMemberId,
        alarm: AlarmType.NOSPACE,
      });
    } catch (error) {
      logger.warn('failed to raise the alarm', { error: String(error) });
    }
  }

  #explainQuota(): void {
    const { quota, logger } = this.#options;
    logger.warn('message exceeded backend quota; raising alarm', {
      'quota-size-bytes': quota.bytes,
      'quota-size': humanizeBytes(quota.bytes),
      error: etcdError('NoSpace').message,
    });
  }
}
