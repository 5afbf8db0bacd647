import { errorText } from '../../../client/errors.js';
import { isUnanswered } from '../../../client/unanswered.js';
import { type EtcdErrorName, isEtcdError } from '../../../protocol/proto/errors.js';

/*
 * The errors of `make-mirror`. A mirror talks to two clusters, its *sides*, so an error must say
 * which of them has failed.
 */

/** A mirror cannot go on. */
export class MirrorError extends Error {
  override readonly name = 'MirrorError';
  /** What the user can do. */
  readonly hint: string | undefined;

  constructor(message: string, hint?: string, cause?: unknown) {
    super(message, { cause });
    this.hint = hint;
  }
}

export type SideName = 'source' | 'destination';

const FULL_HINT =
  'compact and defragment it or raise its quota, disarm the alarm, and run the command again';

/** A call to one of the two clusters has failed. The error of the call is the `cause`. */
export class SideError extends MirrorError {
  readonly side: SideName;

  constructor(side: SideName, cause: unknown) {
    const what = isUnanswered(cause) ? 'does not answer' : 'refuses';
    const hint = isEtcdError(cause, 'NoSpace') ? FULL_HINT : undefined;
    super(`the ${side} ${what}: ${errorText(cause)}`, hint, cause);
    this.side = side;
  }
}

/** Whether one of the clusters has answered a call with this error. */
export function isRefusal(error: unknown, reason: EtcdErrorName): boolean {
  return error instanceof SideError && isEtcdError(error.cause, reason);
}
