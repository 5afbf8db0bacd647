import { errorText } from '../../../client/errors.js';
import { isUnanswered } from '../../../client/unanswered.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { CheckName } from '../check-names.js';

/**
 * Collects what the doctor could not examine. The report lists these as "Not examined", so that "No
 * problem found" does not claim more than was checked.
 */
export class Omissions {
  readonly all: string[] = [];
  /**
   * The omissions that make the examination incomplete: an answer did not arrive, or the user lacks
   * a permission. The others are expected, or leave a check open.
   */
  readonly failures: string[] = [];

  readonly obstacles: Partial<Record<CheckName, string>> = {};

  /** Records what keeps a check from being made. */
  addObstacle(check: CheckName, text: string): void {
    this.all.push(text);
    this.obstacles[check] = text;
  }

  add(text: string, isFailure = false): void {
    this.all.push(text);
    if (isFailure) this.failures.push(text);
  }

  addError(what: string, error: unknown): void {
    const isRefusal = isEtcdError(error, 'PermissionDenied') || isEtcdError(error, 'UserEmpty');
    this.add(`${what}: ${errorText(error)}`, isRefusal || isUnanswered(error));
  }
}
