import { LeaseLock } from '../../protocol/recipes/lock.js';
import { type BytesInput, bytesOf } from '../request-fields.js';
import { recipeStore } from './recipe-store.js';
import type { Session } from './session.js';

export { LockError } from '../../protocol/recipes/lock.js';

/**
 * A named lock. All sessions that use the same name compete for it (etcd:
 * client/v3/concurrency/mutex.go).
 */
export class Lock extends LeaseLock {
  readonly session: Session;

  constructor(session: Session, name: BytesInput) {
    super(recipeStore(session.client), session.lease, bytesOf(name));
    this.session = session;
  }
}
