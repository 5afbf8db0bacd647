import { runLine } from '../../support/run-command.js';

/** Runs the words of a line, and further words that may contain spaces. */
export async function etcdkit(line: string, ...words: string[]) {
  const { stdout, stderr, exitCode } = await runLine('etcdkit', [...line.split(' '), ...words]);
  return { stdout: stdout.toString(), stderr: stderr.toString(), exitCode };
}
