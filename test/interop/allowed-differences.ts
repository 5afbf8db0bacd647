import type { Outcome } from './command-runner.js';
import { DIAGNOSIS, statusTableRow, tableCells, withBoxes } from './old-layouts.js';
import { DESCRIPTION } from './own-descriptions.js';

/**
 * A known difference between etcd 3.7, which etcdkit follows, and etcd 3.4, which the tests can use
 * as the reference. An invocation lists the differences that it expects, and its test also fails if
 * an expected difference does not occur.
 */
export interface Difference {
  /** What differs between the programs. */
  readonly because: string;
  /** Set if etcdkit also differs from 3.7. */
  readonly isOurOwn?: true;
  /** The minor version of the first release from which etcdkit differs in this way. */
  readonly since?: number;
  /** Converts the outcome of the real programs into the outcome expected from etcdkit. */
  readonly oracle?: (outcome: Outcome) => Outcome;
  /** Removes parts of etcdkit's outcome that are not compared. */
  readonly actual?: (outcome: Outcome) => Outcome;
}

type Edit = (text: string) => string;

const stdout =
  (edit: Edit) =>
  (outcome: Outcome): Outcome => ({ ...outcome, stdout: edit(outcome.stdout) });

const stderr =
  (edit: Edit) =>
  (outcome: Outcome): Outcome => ({ ...outcome, stderr: edit(outcome.stderr) });

const firstLine: Edit = (text) => text.slice(0, text.indexOf('\n') + 1);

const flagNames: Edit = (text) =>
  [...text.replace(/^global [\s\S]*/im, '').matchAll(/^ +(?:-\w, )?--([a-z-]+)/gm)]
    .map(([, name]) => name)
    .join();

// Our etcdctl: global flags, errors and help

/** Compares only the error line and the exit code. */
export const usageMoved: Difference = {
  because:
    'after a parse error, 3.4 prints its usage on stdout and the error twice; 3.7 prints the error once, then usage in another format, on stderr',
  oracle: (outcome) => ({ ...outcome, stdout: '', stderr: firstLine(outcome.stderr) }),
  actual: stderr(firstLine),
};

export const errorOnce: Difference = {
  because: '3.4 and 3.5 print parse errors twice',
  oracle: stderr((text) => text.replace(/( for usage\.\n)[\s\S]*/, '$1')),
};

/** Compares only the names of the subcommands, the output stream and the exit code. */
export const groupHelp: Difference = {
  because: 'help pages have another format since 3.7',
  oracle: stdout((text) => [...text.matchAll(/^\t([a-z-]+)\t/gm)].map(([, name]) => name).join()),
  actual: stdout((text) =>
    [...text.matchAll(/^ {2}([a-z][a-z-]*) +[A-Z]/gm)].map(([, name]) => name).join(),
  ),
};

/** Compares only the names of the command's own flags, the output stream and the exit code. */
export const helpFlags: Difference = {
  because: groupHelp.because,
  oracle: stdout(flagNames),
  actual: stdout(flagNames),
};

export const ownExamples: Difference = {
  isOurOwn: true,
  because: 'the help pages of etcdkit have examples',
  actual: stdout((text) => text.replace(/\nExamples:\n(?: {2}.*\n)+/, '')),
};

export const ownCommand: Difference = {
  isOurOwn: true,
  because: 'the etcdctl of etcdkit also has the command batch',
  actual: stdout((text) => text.replace(/^ {2}batch .*\n/m, '')),
};

export const completionScript: Difference = {
  isOurOwn: true,
  because: 'etcdkit has its own scripts for the shells, which also complete keys',
  oracle: stdout((text) => (text === '' ? 'no script' : '')),
  actual: stdout((text) => (text === '' ? 'no script' : '')),
};

export const completionFlag: Difference = {
  isOurOwn: true,
  because: "etcdkit's completion takes --no-descriptions, like that of cobra",
  actual: stderr((text) =>
    text.replace('[bash|zsh|fish|powershell] [flags]', '[bash|zsh|fish|powershell]'),
  ),
};

export const completionError: Difference = {
  isOurOwn: true,
  because: 'etcdkit words the error in its own way',
  oracle: stderr((text) => text.replace(/^.*\[Error\].*\n/, '')),
  actual: stderr((text) => text.replace(/^.*\[Error\].*\n/, '')),
};

export const rootHelp: Difference = {
  because: 'since 3.7 the commands are listed in groups, and they have changed since 3.4',
  oracle: stdout(() => `${DESCRIPTION}\n`),
  actual: stdout(firstLine),
};

export const brokenLayer: Difference = {
  isOurOwn: true,
  because: 'for an endpoint that fails, etcdkit prints a line on stderr that names the cause',
  actual: stderr((text) => text.replace(DIAGNOSIS, '')),
};

// Our etcdctl: key-value commands

export const txnFieldNames: Difference = {
  because: 'since 3.5 an operation in the JSON of a txn has its field name',
  oracle: stdout((text) =>
    text
      .replaceAll('"ResponsePut"', '"response_put"')
      .replaceAll('"ResponseRange"', '"response_range"')
      .replaceAll('"ResponseDeleteRange"', '"response_delete_range"'),
  ),
};

export const singleQuotes: Difference = {
  because: 'single quotes enclose a text; 3.4 cuts it to its first letter',
  oracle: stdout((text) => text.replace('k\ns\n', 'k\nsingle quotes\n')),
};

export const leasePanics: Difference = {
  isOurOwn: true,
  because: 'comparing a lease makes etcdctl panic; etcdkit compares it',
  oracle: () => ({ stdout: 'SUCCESS\n', stderr: '', exit: 0 }),
};

export const badOperatorPanics: Difference = {
  isOurOwn: true,
  because: 'an unknown operator makes etcdctl panic; etcdkit reports an error',
  oracle: () => ({
    stdout: '',
    stderr: 'Error: malformed comparison: ver("k") >= "1" (unknown operator >=)\n',
    exit: 3,
  }),
};

export const rangeWarning: Difference = {
  because: 'since 3.5, deleting a range without --range prints a warning and waits two seconds',
  oracle: stderr(
    () =>
      'Warning: Keys between "a1" and "b" will be deleted. Please interrupt the command within ' +
      'next 2 seconds to cancel. You can provide `--range` flag to avoid the delay.\n',
  ),
};

export const smallLetter: Difference = {
  because: 'since 3.5 the message starts with a lower-case letter',
  oracle: stderr((text) => text.replace('Error reading', 'error reading')),
};

export const watchJson: Difference = {
  because:
    'in 3.7 the JSON of a watch has a cancel reason, and null instead of an empty list of events',
  oracle: stdout((text) =>
    text
      .replaceAll('"Events":[]', '"Events":null')
      .replaceAll(/("Created":(?:true|false))\}/g, '$1,"CancelReason":""}'),
  ),
};

export const revokeAsProtobuf: Difference = {
  isOurOwn: true,
  because: 'etcdkit can print a revocation as protobuf; etcdctl refuses',
  oracle: (outcome) => ({ ...outcome, stdout: '', stderr: '', exit: 0 }),
  actual: stdout(() => ''),
};

// Our etcdctl: cluster commands

export const zeroRevision: Difference = {
  because: 'since 3.6 the header is printed without a revision if that is zero',
  oracle: stdout((text) => text.replaceAll('"Revision" : 0\n', '')),
};

export const boxDrawing: Difference = {
  because: 'since 3.7 tables are drawn with box characters',
  oracle: stdout((text) => Buffer.from(withBoxes(text)).toString('latin1')),
};

/** @param exit the exit code of the program that etcdctl ran */
export const passedOnExitCode = (exit: number): Difference => ({
  because: 'since 3.5, lock exits with the exit code of its program',
  oracle: (outcome) => ({ ...outcome, exit }),
});

export const memberHex: Difference = {
  because: 'since 3.5, --hex prints ids as hexadecimal strings in the JSON of member commands',
  oracle: stdout((text) =>
    text.replace(
      /("(?:cluster_id|member_id|ID)":)(\d+)/g,
      (_, name, id) => `${name}"${BigInt(id).toString(16)}"`,
    ),
  ),
};

export const learnerSentence: Difference = {
  because: 'since 3.6 the message says that the member was added as a learner',
  oracle: stdout((text) => text.replace(' added to cluster', ' added as learner to cluster')),
};

export const goodNewsOnStdout: Difference = {
  because: 'since 3.5 healthy endpoints are reported on stdout',
  oracle: (outcome) => {
    const lines = outcome.stderr.split(/(?<=\n)/);
    const good = lines.filter((line) => line.includes(' is healthy: '));
    const bad = lines.filter((line) => !line.includes(' is healthy: '));
    return { ...outcome, stdout: good.join(''), stderr: bad.join('') };
  },
};

export const alarmsAreUnhealthy: Difference = {
  because: 'since 3.5 an endpoint with an alarm is unhealthy',
  oracle: () => ({
    stdout: '',
    stderr:
      '<endpoint> is unhealthy: failed to commit proposal: Active Alarm(s): NOSPACE \n' +
      'Error: unhealthy cluster\n',
    exit: 1,
  }),
};

export const sixteenColumns: Difference = {
  because: 'since 3.6 the status has sixteen columns; the new ones are empty for a 3.4 server',
  oracle: stdout(statusTableRow),
  actual: stdout((text) => text.replace(/\d+%/, '<percentage>')),
};

export const statusFields: Difference = {
  because: '3.6 added lines to the status',
  oracle: stdout((text) =>
    text
      .replace(/("Version" : .*\n)/, '$1"StorageVersion" : ""\n')
      .replace(/("DBSize" : .*\n)/, '$1"DBSizeInUse" : <size>\n"DBSizeQuota" : 0\n')
      .replace(/\n\n$/, '\n"DowngradeTargetVersion" : ""\n"DowngradeEnabled" : false\n\n'),
  ),
};

export const oneRaftTerm: Difference = {
  isOurOwn: true,
  because: 'etcdctl prints the term of a status twice; 3.7.2 corrects this',
  oracle: stdout((text) => text.replace(/("RaftIndex" : .*\n)"RaftTerm" : \d+\n/, '$1')),
};

/** @param outcome the outcome of the command in a program that has the flag */
export const newFlag = (outcome: Partial<Outcome>): Difference => ({
  because: 'the flag is newer than 3.4',
  oracle: () => ({ stdout: '', stderr: '', exit: 0, ...outcome }),
});

export const interruptedCheck: Difference = {
  because: 'since 3.5 check perf gives its verdict when it is interrupted',
  oracle: () => ({
    stdout: 'Throughput\nSlowest\nStddev\n<verdict>\n',
    stderr: '',
    exit: 0,
  }),
};

export const prefixQuotes: Difference = {
  because: 'since 3.7 the advice to delete the keys of check perf has quotes',
  oracle: stderr((text) => text.replace(/(etcdctl del --prefix \S+)/, "'$1'")),
};

export const hashRevision: Difference = {
  because: 'since 3.6 the revision of the hash is printed; a 3.4 server does not report it',
  oracle: stdout((text) => text.replace(/\n$/, ', 0\n')),
};

export const hashRevisionField: Difference = {
  because: hashRevision.because,
  oracle: stdout((text) => text.replace(/\n\n$/, '\n"HashRevision" : 0\n\n')),
};

export const hashRevisionColumn: Difference = {
  because: `${hashRevision.because}; tables are drawn with box characters`,
  oracle: stdout((text) => {
    const [endpoint, hash, ...row] = tableCells(text);
    return [endpoint, hash, 'HASH REVISION', ...row, '0'].join();
  }),
  actual: stdout((text) => tableCells(text).join()),
};

export const defragTook: Difference = {
  because: 'since 3.6 the duration of a defragmentation is printed',
  oracle: (outcome) => ({
    ...outcome,
    stdout: outcome.stdout.replaceAll(']\n', ']. took <duration>\n'),
    stderr: outcome.stderr.replaceAll('] (', ']. took <duration>. ('),
  }),
};

export const disarmPanics: Difference = {
  because: '3.4 panics when it prints with -w fields that no alarm was disarmed',
  oracle: () => ({
    stdout: '"ClusterID" : 0\n"MemberID" : 0\n"RaftTerm" : 0\n',
    stderr: '',
    exit: 0,
  }),
};

export const alarmText: Difference = {
  because: 'before 3.7 an alarm was printed with a trailing space',
  oracle: stdout((text) => text.replaceAll(/(alarm:\w+) $/gm, '$1')),
};

// Our server

export const keysOnlyLease: Difference = {
  isOurOwn: true,
  since: 7,
  because: 'in 3.7 a range with keys_only returns no leases',
  actual: stdout((text) => text.replace(/,"lease":\d+/, '')),
};

export const alarmHeader: Difference = {
  because: 'since 3.5 the response of the alarm service has a header',
  actual: stdout((text) => text.replace(/"header":\{[^}]*\},?/, '')),
};

export const alarmTextInStatus: Difference = {
  because: 'before 3.7 an alarm was printed with a trailing space',
  oracle: stdout((text) => text.replace(/(alarm:\w+) "/, '$1"')),
};

export const learnerStays: Difference = {
  because: 'only 3.4 lists a learner as a voter after an update',
  actual: stdout((text) => text.replace(',"isLearner":true', '')),
};

export const oneAlarmHeader: Difference = {
  because: alarmHeader.because,
  // The header is the first field. Its tag and its length take two bytes.
  actual: stdout((text) => text.slice(2 + text.charCodeAt(1))),
};

// Users and roles

const rootSections: Edit = (text) =>
  text.replace(
    'KV Read:\nKV Write:\n',
    'KV Read:\n\t[, <open ended>\nKV Write:\n\t[, <open ended>\n',
  );

export const rootRoleText: Difference = {
  because: 'since 3.5 the role root is shown with a permission for all keys, even if it has none',
  oracle: stdout(rootSections),
};

export const rootRolePermission: Difference = {
  because:
    'since 3.5 the role root has a permission for all keys; etcdctl 3.4 prints an empty key as a prefix',
  oracle: stdout((text) =>
    rootSections(text)
      .replaceAll('<open ended>', '<open ended> (prefix )')
      .replace(/\}\}$/m, '},"perm":[{"permType":2,"range_end":"AA=="}]}'),
  ),
};

export const invalidRange: Difference = {
  because: 'since 3.5 a range whose end is not greater than its key is refused',
  oracle: () => ({
    stdout: '',
    stderr: 'Error: etcdserver: invalid auth management\n',
    exit: 1,
  }),
};

export const leaseNeedsUser: Difference = {
  because: "granting a lease requires a user; early releases don't check this",
  oracle: () => ({
    stdout: '',
    stderr: 'Error: failed to grant lease (etcdserver: user name is empty)\n',
    exit: 1,
  }),
};
