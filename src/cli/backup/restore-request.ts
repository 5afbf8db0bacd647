import type { RestoreWords } from '../../base/recovery-target.js';
import type { RestoreDestination } from '../../tools/backup/restore/restore.js';
import type { RestoreRequest } from '../../tools/backup/restore/restore-backup.js';
import { givenFlags } from '../args/flag-set.js';
import { memberOf } from '../bases/restore-command.js';
import type { Context } from '../connection/contexts-file.js';
import { THIS_NODE } from '../connection/static-pod.js';
import { badArguments } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import { staticPodsOf } from './backup-context.js';
import { dataTargetOf, type Input } from './restore-flags.js';
import { keyFlagsOf } from './restore-words.js';
import { warningsTo } from './store-arguments.js';

/** The flags that all members of a cluster must be restored with. */
const SHARED_FLAGS = [
  'initial-cluster',
  'initial-cluster-token',
  'disable-auth',
  'skip-hash-check',
  'replace-cluster',
] as const;

/**
 * Translates the flags of `backup restore` into the request for a restore to files.
 * @throws CommandFailure
 */
export function restoreRequest(
  input: Input,
  words: RestoreWords,
  context: Context,
  snapshotOutput: RestoreDestination | undefined,
  terminal: Terminal,
): RestoreRequest {
  const { flags, given } = input;
  const destination =
    dataTargetOf(input) === 'directories' ? directoriesOf(input, words) : snapshotOutput;
  const isOneMember = destination?.kind === 'member';
  const withFiles = flags['with-files'];
  // A context's static pods say how to connect. They choose the member only with its files.
  const staticPods = staticPodsOf(flags) ?? (withFiles ? staticPodsOf(context) : undefined);
  if (isOneMember && withFiles && staticPods === undefined && !given.has('data-dir'))
    throw badArguments(
      '--with-files needs a destination for the data: --kubeadm, --static-pod, --data-dir or --to-snapshot',
    );
  const ifGiven = (name: keyof typeof flags): string | undefined =>
    given.has(name) ? String(flags[name]) : undefined;
  return {
    destination,
    explicit: {
      name: ifGiven('name'),
      directory: ifGiven('data-dir'),
      peerUrls: ifGiven('initial-advertise-peer-urls'),
      initialCluster: ifGiven('initial-cluster'),
      token: ifGiven('initial-cluster-token'),
    },
    keepsMember: flags['if-missing'],
    isForKubernetes: flags.for !== '' || (staticPods !== undefined && destination !== undefined),
    replacesCluster: flags['replace-cluster'],
    staticPods: isOneMember ? staticPods : undefined,
    thisNode: THIS_NODE,
    filesRoot: withFiles ? '/' : ifGiven('files-to'),
    node: ifGiven('node'),
    rebuildsNodes: withFiles,
    isChosenByTime: flags.time !== '',
    keyFlags: keyFlagsOf(flags),
    sharedFlags: givenFlags(input, SHARED_FLAGS),
    onWarning: warningsTo(terminal),
  };
}

/** Returns the data directories to create. Peer URLs in the flags win over those in the backup. */
function directoriesOf({ flags, given }: Input, words: RestoreWords): RestoreDestination {
  if (flags['all-members']) {
    const initialCluster = given.has('initial-cluster') ? flags['initial-cluster'] : undefined;
    return { kind: 'all-members', parent: flags['data-dir'], initialCluster };
  }
  return memberOf({ flags, given }, words);
}
