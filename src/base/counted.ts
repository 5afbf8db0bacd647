/**
 * Returns a number with a noun that agrees with it: `1 key`, `2 keys`.
 * @param plural needed unless it is the singular with an `s`. Both forms may have several words, as
 *   in `counted(n, 'key is', 'keys are')`
 */
export function counted(count: number | bigint, singular: string, plural?: string): string {
  return `${count} ${nounFor(count, singular, plural)}`;
}

/** Returns only the noun of {@link counted}, for a caller that formats the number itself. */
export function nounFor(count: number | bigint, singular: string, plural = `${singular}s`): string {
  return Number(count) === 1 ? singular : plural;
}

/** Like {@link counted}, with separators between thousands. */
export function many(count: number, singular: string, plural?: string): string {
  return `${Math.round(count).toLocaleString('en-US')} ${nounFor(count, singular, plural)}`;
}
