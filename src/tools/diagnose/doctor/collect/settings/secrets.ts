/** The names of settings and fields whose values may be secret. */
export const SECRET_NAME = /passw|secret|token(?!-ttl)|credential|(^|-)user$|^discovery(-proxy)?$/i;

/** Shorter values would also hide parts of ordinary words. */
const MIN_SECRET_LENGTH = 4;
const MASK = '***';

const PATTERNS: readonly (readonly [RegExp, string])[] = [
  [/-----BEGIN .*/s, MASK],
  [/:\/\/[^@/\s]*@/g, `://${MASK}@`],
  [/\beyJ[\w-]+\.[\w.-]+/g, MASK],
  [/\b(bearer|basic) \S{8,}/gi, `$1 ${MASK}`],
  [/((?:passw|secret|token|credential)[\w-]{0,20}\\?"? ?[:=] ?)("[^"]*"|\S+)/gi, `$1${MASK}`],
  [/(--?[\w-]{0,40}(?:password|secret|token) )\S+/gi, `$1${MASK}`],
  [/(\b(?:user|key|value|range_end)[:=])("(?:[^"\\]|\\.)*"?|\S+)/gi, `$1${MASK}`],
];

/**
 * Masks passwords, tokens, private keys and the keys of the store in a text from settings or a log.
 * @param known values that are secret, wherever they stand
 */
export function withoutSecrets(text: string, known: readonly string[] = []): string {
  const masked = known
    .filter(({ length }) => length >= MIN_SECRET_LENGTH)
    .reduce((rest, secret) => rest.replaceAll(secret, MASK), text);
  return PATTERNS.reduce((rest, [pattern, mask]) => rest.replace(pattern, mask), masked);
}
