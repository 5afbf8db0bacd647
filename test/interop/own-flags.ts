import type { Outcome } from './command-runner.js';

/** A flag in a help page or in a list of completions. */
const FLAG_LINE = /^ *(?:-\w, )?--([a-z-]+)\b.*\n/gm;

/**
 * Removes etcdkit's extra flags from the help pages and completions of our
 * etcdctl. Column padding depends on the longest flag, so the padding is removed from both outputs.
 * test/docs/reference.slow.test.ts checks that the added flags are documented.
 */
export function withoutOwnFlags(
  ours: Outcome,
  oracle: Outcome,
): { readonly ours: Outcome; readonly oracle: Outcome } {
  const stdout = withoutFlags(ours.stdout, oracle.stdout);
  const stderr = withoutFlags(ours.stderr, oracle.stderr);
  return {
    ours: { ...ours, stdout: stdout.ours, stderr: stderr.ours },
    oracle: { ...oracle, stdout: stdout.oracle, stderr: stderr.oracle },
  };
}

function withoutFlags(ours: string, oracle: string): { ours: string; oracle: string } {
  const known = new Set([...oracle.matchAll(FLAG_LINE)].map(([, name]) => name));
  if (known.size === 0) return { ours, oracle };
  const unaligned = (line: string): string => line.replaceAll(/ {2,}/g, ' ');
  return {
    ours: ours.replace(FLAG_LINE, (line, name) => (known.has(name) ? unaligned(line) : '')),
    oracle: oracle.replace(FLAG_LINE, unaligned),
  };
}
