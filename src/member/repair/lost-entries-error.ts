/** The member has evidence that its log lacks entries that it once had. */
export class LostEntriesError extends Error {
  override readonly name = 'LostEntriesError';
}
