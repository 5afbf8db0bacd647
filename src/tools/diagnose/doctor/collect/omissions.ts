import { errorText } from '../../../../client/errors.js';
import { isUnanswered } from '../../../../client/unanswered.js';
import { isEtcdError } from '../../../../protocol/proto/errors.js';

/** Collects what could not be examined. */
export class Omissions {
  readonly all: string[] = [];
  /** Those that the server could have told: the answer did not arrive, or the user may not ask. */
  readonly failures: string[] = [];

  add(text: string, isFailure = false): void {
    this.all.push(text);
    if (isFailure) this.failures.push(text);
  }

  addError(what: string, error: unknown): void {
    const isRefusal = isEtcdError(error, 'PermissionDenied') || isEtcdError(error, 'UserEmpty');
    this.add(`${what}: ${errorText(error)}`, isRefusal || isUnanswered(error));
  }
}
