import { MASK } from './secret.js';

/*
 * A private key is easily given where its file or its public key belongs, as in
 * `--identity "$(cat key.txt)"`. It is recognized by its form, so that no message repeats it.
 */

/** An age identity, or a PEM block. A message may have cut the block off, or escaped its lines. */
const PRIVATE_KEY =
  /AGE-SECRET-KEY-(?:PQ-)?1\w+|-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|$)/gis;

export function hasPrivateKey(text: string): boolean {
  return text.search(PRIVATE_KEY) >= 0;
}

export function withoutPrivateKeys(text: string): string {
  return text.replace(PRIVATE_KEY, MASK);
}
