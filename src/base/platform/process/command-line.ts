/** Returns the path of the script that this process runs, and its arguments, with their secrets. */
export function processCommandLine(): string[] {
  return process.argv.slice(1);
}
