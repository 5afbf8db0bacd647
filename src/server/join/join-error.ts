/** The member cannot join, and trying again would not help. */
export class JoinError extends Error {
  override readonly name = 'JoinError';
}
