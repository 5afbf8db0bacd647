/**
 * Keeps secrets out of the doctor's report and out of the file that `doctor --bundle` writes, which
 * users paste into tickets. Both quote settings and log lines, and those may contain passwords,
 * tokens and private keys.
 */

import { withoutUrlSecrets } from '../../../../base/url-secrets.js';

/** The names of settings and fields whose values may be secret. */
export const SECRET_NAME = /passw|secret|token(?!-ttl)|credential|(^|-)user$|^discovery(-proxy)?$/i;

/**
 * A shorter secret is not searched for, because masking it would also hide parts of ordinary words.
 */
const MIN_SECRET_LENGTH = 4;
const MASK = '***';

/**
 * Each pattern with its replacement. In order: a PEM block, a JSON web token, an Authorization
 * header, `password=...`, `--password ...`, and the user, key or value of a logged request.
 */
const PATTERNS: readonly (readonly [RegExp, string])[] = [
  [/-----BEGIN .*/s, MASK],
  [/\beyJ[\w-]+\.[\w.-]+/g, MASK],
  [/\b(bearer|basic) \S{8,}/gi, `$1 ${MASK}`],
  [/((?:passw|secret|token|credential)[\w-]{0,20}\\?"? ?[:=] ?)("[^"]*"|\S+)/gi, `$1${MASK}`],
  [/(--?[\w-]{0,40}(?:password|secret|token) )\S+/gi, `$1${MASK}`],
  [/(\b(?:user|key|value|range_end)[:=])("(?:[^"\\]|\\.)*"?|\S+)/gi, `$1${MASK}`],
];

/**
 * Masks passwords, tokens, private keys, and the keys and values of logged requests in a text from
 * settings or a log.
 * @param known values that are secret, wherever they stand
 */
export function withoutSecrets(text: string, known: readonly string[] = []): string {
  const masked = known
    .filter(({ length }) => length >= MIN_SECRET_LENGTH)
    .reduce((rest, secret) => rest.replaceAll(secret, MASK), text);
  return PATTERNS.reduce(
    (rest, [pattern, mask]) => rest.replace(pattern, mask),
    withoutUrlSecrets(masked),
  );
}
