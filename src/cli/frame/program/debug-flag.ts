/** Searches the raw arguments for `--debug`, because the command line may not have been parsed. */
export function wantsDebug(argv: readonly string[]): boolean {
  return argv.some((word) => /^--debug(=(1|t|T|true|TRUE|True))?$/.test(word));
}
