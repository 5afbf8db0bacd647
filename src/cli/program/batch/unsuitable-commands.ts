/**
 * The commands that `batch` refuses, because they would never end and let the next line run, or
 * because they need the whole process for themselves.
 */

/** The oclif ids of the commands that run until they are interrupted. */
const ENDLESS: ReadonlySet<string> = new Set([
  'backup:follow',
  'elect',
  'gateway:start',
  'grpc-proxy:start',
  'lease:keep-alive',
  'lock',
  'make-mirror',
  'serve',
  'ui',
  'wal:follow',
  'watch',
]);

/** The flags that make a command of {@link ENDLESS} end by itself, so that it is allowed. */
const ENDING_FLAGS: Readonly<Record<string, RegExp>> = {
  'lease:keep-alive': /^--once(=|$)/,
  'make-mirror': /^--(once|verify)(=|$)/,
};

/** Commands that use the standard input and output of the whole process. */
const OWNING_THE_PROCESS: ReadonlySet<string> = new Set(['batch', 'exec']);

/**
 * Returns why a command cannot be part of a batch, or undefined if it can.
 * @param id the oclif id of the command
 */
export function unsuitability(id: string, argv: readonly string[]): string | undefined {
  const words = id.replaceAll(':', ' ');
  const ends = argv.some((word) => ENDING_FLAGS[id]?.test(word));
  const repeats = id === 'backup:run' && argv.some((word) => /^--schedule(=|$)/.test(word));
  if ((ENDLESS.has(id) && !ends) || repeats) {
    return `${words} runs until it is interrupted, so it cannot be part of a batch; run it alone`;
  }
  return OWNING_THE_PROCESS.has(id)
    ? `${words} cannot be part of a batch; run it alone`
    : undefined;
}
