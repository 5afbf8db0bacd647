/**
 * The error with which a member stops after its removal from the cluster. The member can never
 * rejoin under the same id.
 */
export class MemberRemovedError extends Error {
  override readonly name = 'MemberRemovedError';

  constructor() {
    super('the member has been permanently removed from the cluster');
  }
}
