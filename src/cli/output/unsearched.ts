/**
 * A search for text in values skips the contents of Kubernetes Secrets, and cannot read encrypted
 * values. `grep` and the page of `ui` say so with these lines, so that a user does not take "no
 * match" for proof that the text is nowhere.
 */

/** The numbers of values whose contents a search could not read. */
interface Unsearched {
  readonly secret: number;
  readonly encrypted: number;
}

/** Says what a search has left out, and which flags include it. */
export function unsearchedLines({ secret, encrypted }: Unsearched): string[] {
  const lines: string[] = [];
  if (secret > 0) {
    lines.push(`Secrets whose contents were not searched: ${secret} (see --show-secrets)`);
  }
  if (encrypted > 0) {
    lines.push(
      `encrypted values that were not searched: ${encrypted} (see --encryption-provider-config)`,
    );
  }
  return lines;
}
