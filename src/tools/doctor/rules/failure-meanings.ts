/** What each error with which a server process ends means, and what to do about it. */

import { commandLine, initialClusterOf } from '../advice.js';
import type { VerdictId } from '../catalogue/catalogue.js';
import type { Facts } from '../facts.js';
import type { ProcessError } from '../log-messages.js';
import type { Failure } from '../log-state.js';
import { knownMembers } from '../member-settings.js';
import { allOrNothing } from '../procedure.js';
import { removeStep, setSteps, startStep } from '../settings-advice.js';
import { urlParts } from '../urls.js';
import type { Advice, Step } from '../verdict.js';
import type { Author } from './log/authors.js';
import { replaceMember } from './logged-data-loss.js';
import { SAME_LIST } from './start-settings.js';

export interface Meaning {
  readonly id: VerdictId;
  readonly problem: string;
  /** A text is one step, after which the member is started. */
  readonly remedy: string | ((author: Author, facts: Facts, failure: Failure) => readonly Advice[]);
}

function meaning(id: VerdictId, problem: string, remedy: Meaning['remedy']): Meaning {
  return { id, problem, remedy };
}

export const FAILURE_MEANINGS: Readonly<Record<ProcessError, Meaning>> = {
  'unknown-flag': meaning(
    'flag-unknown',
    'its release of etcd does not know one of its flags',
    removeFlag,
  ),
  'shadowed-variable': meaning(
    'settings-invalid',
    'a variable conflicts with a flag for the same setting',
    'Remove either the variable or the flag from its settings',
  ),
  'invalid-settings': meaning(
    'settings-invalid',
    'one of its settings is invalid',
    'Correct that setting',
  ),
  'wrong-self': meaning(
    'settings-invalid',
    'its --initial-cluster does not match its --name and --initial-advertise-peer-urls',
    `Put exactly these two values into --initial-cluster as NAME=URL, and list each URL only once. ${SAME_LIST}`,
  ),
  'no-certificate': meaning(
    'settings-invalid',
    'it is configured for TLS, but has no certificate and key',
    'Set --cert-file and --key-file, and for peers --peer-cert-file and --peer-key-file',
  ),
  'port-in-use': meaning('port-in-use', 'its port is in use by another program', freePort),
  'address-not-local': meaning(
    'address-not-local',
    'it is configured to listen on an address that its machine does not have',
    'Put an address of the machine, or 0.0.0.0, into --listen-peer-urls, --listen-client-urls and --listen-metrics-urls',
  ),
  'port-denied': meaning(
    'log-error',
    'its user is not allowed to listen on that port',
    'Use a port above 1023',
  ),
  'missing-file': meaning(
    'file-unusable',
    'a file that it needs does not exist',
    'Put the file there, or correct its path. In a container, it must be in a volume',
  ),
  'key-mismatch': meaning(
    'file-unusable',
    'a certificate and its key do not match, or are not in PEM',
    'Put the key that belongs to the certificate in place, or have both issued again',
  ),
  'denied-file': meaning(
    'file-unusable',
    'its user has no permission for a file or directory',
    "Make the member's user the owner of that path, with chown -R",
  ),
  'directory-locked': meaning(
    'directory-locked',
    'another process has locked its data directory',
    'Stop the other process; `fuser -v DATA_DIR/member/snap/db` names it',
  ),
  'disk-full': meaning(
    'disk-full',
    'its disk is full',
    'Free space on that disk, or enlarge it. Delete nothing in the data directory',
  ),
  'read-only-disk': meaning(
    'log-error',
    'its data directory is on a read-only file system',
    'Mount it writable. If the kernel has made it read-only, `dmesg` says why',
  ),
  'disk-error': meaning(
    'log-error',
    'its disk returns errors',
    'See `dmesg`, and move the member to a healthy disk',
  ),
  'too-many-files': meaning(
    'log-error',
    'its limit on open files is too low',
    'Raise its limit, such as LimitNOFILE=65536 in its unit',
  ),
  'out-of-memory': meaning(
    'log-error',
    'it has run out of memory',
    'Give it more memory, or raise the limit of its container or unit',
  ),
  'wrong-program': meaning(
    'log-error',
    'its binary is missing, or not built for this machine',
    'Install the build of etcd for this architecture, at the path that its settings name',
  ),
  bootstrapped: meaning(
    'data-emptied',
    'its data directory is empty, although it has run in its cluster',
    replaceEmptyMember,
  ),
  removed: meaning(
    'member-removed',
    'it was removed from its cluster, but still has its old data',
    replaceMember,
  ),
  'rolled-back': meaning(
    'data-rolled-back',
    'its files have gone back to an earlier state, or were emptied, so it must be replaced',
    replaceMember,
  ),
  damaged: meaning('data-damaged', 'its database is damaged', replaceMember),
  'keys-differ': meaning(
    'keys-differ',
    'its keys differ from those of the other members',
    replaceMember,
  ),
  'wrong-members': meaning(
    'initial-cluster-differs',
    'its --initial-cluster does not match the members of the cluster',
    listMembers,
  ),
  'no-cluster': meaning(
    'peer-unreachable',
    'it is configured to join, but cannot reach any other member in its --initial-cluster',
    'Make sure that it can reach their peer URLs. For a cluster that has never run, set --initial-cluster-state=new',
  ),
  downgrade: meaning(
    'version-step',
    'its version of etcd is incompatible with the cluster version',
    'Run it with the minor version of the cluster, or the next one. A downgrade needs `etcdkit downgrade enable` first',
  ),
  'v2-data': meaning(
    'version-step',
    'it has keys of the v2 API, which etcd 3.6 refuses',
    'Run it with etcd 3.5 and --enable-v2, and delete the v2 keys before the upgrade',
  ),

  'unresolved-url': meaning(
    'peer-unreachable',
    'a host name in its peer URLs does not resolve',
    'Make sure that the name resolves, through DNS or /etc/hosts. The headless Service of a StatefulSet needs publishNotReadyAddresses',
  ),
  'v2-request': meaning(
    'version-step',
    'its WAL has a request of the v2 API, which etcd 3.6 refuses',
    'Run it with etcd 3.5 again, and stop the clients of the v2 API. Upgrade only after it has logged "saved snapshot", which a low --snapshot-count triggers',
  ),
  'stores-differ': meaning(
    'log-error',
    'it refuses its stored list of members',
    'After an upgrade to 3.6, run all members with the newest 3.5 first, which corrects that list. If the cluster does have several learners, raise --max-learners',
  ),
  'unfit-file-system': meaning(
    'log-error',
    'its file system refuses an operation that etcd needs, such as mmap or a lock',
    'Put its data directory on a local file system or a block volume, and not on a shared folder',
  ),
  'proxy-directory': meaning(
    'log-error',
    'its data directory has both "member" and "proxy"',
    'Move the subdirectory "proxy" out of it',
  ),
  'used-token': meaning(
    'settings-invalid',
    'its discovery token was used before',
    'If it has run before, give it its data directory back. A new cluster needs a new token',
  ),
  'closed-transaction': meaning(
    'log-error',
    'etcd has used a closed transaction, which is a bug in etcd and not a sign of damaged data',
    'Keep its data. If it panics again, install the newest patch release of its version of etcd',
  ),
  'damaged-wal': meaning('data-damaged', 'its WAL is damaged or incomplete', replaceMember),
  'outdated-database': meaning(
    'data-damaged',
    'its files are damaged: the database is missing, or older than its last snapshot',
    replaceMember,
  ),
  'database-crash': meaning(
    'data-damaged',
    'it crashes while it reads its database, which is probably damaged',
    replaceMember,
  ),
  fatal: meaning(
    'log-error',
    'it exited with an error that the doctor does not know',
    'Fix the problem that the error describes',
  ),
};

/** Returns the name of the flag that an error calls unknown. */
export function flagIn({ text }: Failure): string {
  return /not defined: -+([\w.-]+)/.exec(text)?.[1] ?? 'FLAG';
}

/** Returns the port that an error calls taken. */
export function portIn({ text }: Failure): string | undefined {
  const [, bound, used] = /listen \w+ (\S+): bind|in use (\S+:\d+)/.exec(text) ?? [];
  return urlParts(bound ?? used ?? '')?.port;
}

function removeFlag(author: Author, _facts: Facts, failure: Failure): readonly Step[] {
  const name = flagIn(failure);
  const setting = author.settings?.settings.find(({ spelling }) => spelling === `--${name}`);
  const removal: Step = setting
    ? removeStep(author, setting)
    : {
        text: `Remove --${name} from its settings`,
        member: author.name,
        change: { setting: name, value: null },
      };
  return [removal, startStep(author, 'start')];
}

function freePort(author: Author, _facts: Facts, failure: Failure): readonly Step[] {
  const port = portIn(failure);
  const command = commandLine(['ss', '-ltnp', ...(port ? [`sport = :${port}`] : [])]);
  const stop =
    'Stop that program, or give it another port. To identify it, run this on that machine';
  return [{ text: stop, command }, startStep(author, 'start')];
}

/** Returns the steps that make a member's `--initial-cluster` match the members of the cluster. */
function listMembers(author: Author, facts: Facts): readonly Step[] {
  const { member, name } = author;
  if (member === undefined || facts.clusterId === undefined) {
    return [
      {
        text: 'Add it with `etcdkit member add` if you have not yet, and set --initial-cluster to exactly the members in `etcdkit member list`, including this one',
      },
    ];
  }
  const members = knownMembers(facts).map((each) =>
    each === member ? { ...each, name: author.log.name ?? name } : each,
  );
  return [
    ...setSteps(author, 'initial-cluster', initialClusterOf(members)),
    startStep(author, 'start'),
  ];
}

function replaceEmptyMember(author: Author, facts: Facts, failure: Failure): readonly Advice[] {
  const text =
    'If its data still exists elsewhere, such as on a volume that is not mounted, put that in place instead of the next steps';
  return [allOrNothing({ text, optional: true }, ...replaceMember(author, facts, failure))];
}
