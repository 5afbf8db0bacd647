import type { Outcome } from './command-runner.js';
import type { Variation } from './invocation.js';

/** How each kind of variable output is replaced. */
const VARIATIONS: Readonly<Record<Variation, (text: string) => string>> = {
  // The micro sign is two bytes in UTF-8, here decoded as Latin-1.
  durations: (text) =>
    text.replace(/\b(?:\d+(?:\.\d+)?(?:\xc2\xb5s|ms|s|m))+(?=["\s|.]|$)/g, '<duration>'),
  sizes: (text) =>
    text
      .replace(/\b\d+%/g, '<percentage>')
      .replace(/("dbSize(?:InUse)?":)\d+/g, '$1<size>')
      .replace(/("DBSize(?:InUse)?" : )\d+/g, '$1<size>')
      .replace(/\d+(?:\.\d)? (?:[kM]?B)\b/g, '<size>'),
  'raft-indexes': (text) =>
    text
      .replace(/("raft(?:Applied)?Index":)\d+/g, '$1<index>')
      .replace(/("Raft(?:Applied)?Index" : )\d+/g, '$1<index>')
      .replace(/, \d+, \d+, (?=(?:, |$))/gm, ', <index>, <index>, '),
  hashes: (text) =>
    text.replace(/("?hash"?"? ?:? ?)\d+/gi, '$1<hash>').replace(/, \d{5,}/g, ', <hash>'),
  'lease-ids': (text) =>
    text.replace(/lease [0-9a-f]{16}/g, 'lease <id>').replace(/("ID"(?: : |:))\d+/g, '$1<id>'),
  'member-ids': (text) =>
    membersInOrder(
      text
        .replace(/Member +[0-9a-f]{13,16}/g, 'Member <id>')
        .replace(/^[0-9a-f]{13,16}, /gm, '<id>, ')
        .replace(/("ID":)\d+/g, '$1<id>'),
    ),
  revisions: (text) => text.replace(/("(?:\w+_)?revision":)\d+/g, '$1<revision>'),
  ttl: (text) =>
    text
      .replace(/remaining\(\d+s\)/g, 'remaining(<ttl>)')
      .replace(/("ttl"(?: : |:))\d+/gi, '$1<ttl>'),
  // The lines and the padding of tables. Box characters are UTF-8 decoded as Latin-1.
  widths: (text) =>
    text
      .replace(/-{2,}/g, '-')
      .replace(/(?:\xe2\x94\x80)+/g, '\xe2\x94\x80')
      .replace(/ {2,}/g, ' '),
  order: (text) => text.split('\n').toSorted().join('\n'),
  // Function arguments in the stack trace of a Go program.
  addresses: (text) => text.replace(/0x[0-9a-f]+\??/g, '<address>'),
  // The key of a lock or a candidate ends with the id of its lease, and is also printed in base64.
  contenders: (text) =>
    text
      .replace(/(\w\/)[0-9a-f]{12,16}\b/g, '$1<lease>')
      .replace(/("key":")[^"]+/g, '$1<key>')
      .replace(/("lease":|"Lease" : )\d+/g, '$1<lease>'),
  // The progress bar of etcdctl, or the progress lines of etcdkit.
  progress: (text) =>
    text
      .replace(/[^\n]*\d+ \/ \d+ [^\n]*%[^\n]*\n?/g, '')
      .replace(/^writing: .*\n/gm, '')
      .replace(/-?\d+\.\d\d MB/, '<size> MB'),
  // Whether a server is fast enough depends on the load on the machine.
  verdict: (text) =>
    text
      .replace(
        /^(?:PASS: |FAIL: )?(Throughput|Slowest|Stddev)\D*\d+(?:\.\d{6}s| writes\/s)$/gm,
        '$1',
      )
      .replace(/^(?:PASS|FAIL)$/m, '<verdict>'),
  versions: (text) => text.replace(/\b3\.(?:4\.23|7\.\d|7|4)\b/g, '<version>'),
};

/**
 * Sorts members, because their order varies: they are listed by id, and the id of an added member
 * depends on the time of the request.
 */
function membersInOrder(text: string): string {
  const inJson = text.replace(
    /("members":\[)(.*)(\]\})/g,
    (_, start: string, list: string, end: string) =>
      `${start}${list
        .split(/(?<=\}),(?=\{)/)
        .toSorted()
        .join(',')}${end}`,
  );
  const inFlag = inJson.replace(/(?<=ETCD_INITIAL_CLUSTER=")[^"]*/, (list) =>
    list.split(',').toSorted().join(),
  );
  return inFlag.startsWith('<id>, ') ? inFlag.split('\n').toSorted().join('\n') : inFlag;
}

/**
 * Replaces output that differs between runs, and removes log lines. If `varies` includes `verdict`,
 * the exit code 1 is replaced by 0.
 */
export function cleanOutcome(
  { stdout, stderr, exit }: Outcome,
  endpoint: string,
  varies: readonly Variation[],
): Outcome {
  const tidy = (text: string): string => {
    let out = text
      .replaceAll(endpoint, '<endpoint>')
      // Depending on the build of the program, Go separates fields of a message by one or two
      // spaces.
      .replace(/(memberID:\d+) {2}alarm/g, '$1 alarm');
    for (const name of varies) out = VARIATIONS[name](out);
    return out;
  };
  const hasFailed = varies.includes('verdict') && exit === 1;
  return {
    stdout: tidy(stdout),
    stderr: tidy(withoutLogLines(stderr)),
    exit: hasFailed ? 0 : exit,
  };
}

/**
 * Removes log lines, because they contain times, addresses and file names. Also removes errors from
 * `stty`: etcdctl runs it to turn off the echo, and it fails if stdin is not a terminal.
 */
function withoutLogLines(text: string): string {
  const noise = /^\{"level":|^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+ [A-Z] \| |^stty: /;
  return text
    .split('\n')
    .filter((line) => !noise.test(line))
    .join('\n');
}
