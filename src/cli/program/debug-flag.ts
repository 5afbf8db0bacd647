/**
 * Whether the user has passed `--debug`. This searches the raw arguments, because the answer is
 * needed before the command line is parsed (to turn on source maps), and also if parsing fails (to
 * print a stack trace).
 */
export function wantsDebug(argv: readonly string[]): boolean {
  return argv.some((word) => /^--debug(=(1|t|T|true|TRUE|True))?$/.test(word));
}
