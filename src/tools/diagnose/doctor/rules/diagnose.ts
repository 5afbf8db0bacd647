import type { Facts } from '../facts.js';
import { forEachSubject, isExplained, subjectsOf } from '../subjects.js';
import type { Rule, SymptomRule, Verdict } from '../verdict.js';
import { absentNewcomer } from './absent-newcomer.js';
import { wrongClientAddress, wrongPeerAddress } from './addresses.js';
import { expiredCertificates, expiringCertificates } from './certificates.js';
import { largeReads, runawayWatcher } from './clients.js';
import { clocks } from './clocks.js';
import { copiedDirectory, otherClusters, restoredAlone } from './clusters.js';
import { connection } from './connection.js';
import { damagedDirectories, fullDirectories, removedMembers } from './directories.js';
import { slowDisk } from './disk.js';
import { frequentElections } from './elections.js';
import { emptyDirectories, failedJoin } from './joining.js';
import { differentKeys } from './keys.js';
import { loggedTrouble, withLogLine } from './log.js';
import { stuckNamespaces } from './namespaces.js';
import { invalidLimits, noisyClient, refusingRules } from './noisy-client.js';
import { refusedCertificates } from './peer-certificates.js';
import { lostQuorum, missingMembers } from './quorum.js';
import { repairs } from './repairs.js';
import { laggingApply, serverErrors } from './server-errors.js';
import { fragmentation, fullDatabase, missingCompaction, nearlyFull } from './space.js';
import { laggingCopy, lateWrites, savedCopies } from './standby.js';
import { unusableFiles, unusablePorts } from './start-resources.js';
import { leftForce, refusedSettings, wrongSelf } from './start-settings.js';
import { unusedDirectories, unusedLog } from './unused-directories.js';
import { v2Keys, versionStep, versions } from './versions.js';

/**
 * The rules that find why a member does not start or is cut off, in the order in which etcd meets
 * these faults. Of a member's faults in the second list only the first is reported, because it often
 * brings the others about.
 */
const LOCAL_CAUSES: readonly Rule[] = [
  expiredCertificates,
  ...[refusedSettings, unusableFiles, leftForce].map(forEachSubject),
];
const CLUSTER_CAUSES: readonly Rule[] = [
  forEachSubject(unusedDirectories),
  otherClusters,
  ...[
    copiedDirectory,
    unusedLog,
    unusablePorts,
    restoredAlone,
    wrongSelf,
    failedJoin,
    versionStep,
    v2Keys,
    wrongPeerAddress,
    refusedCertificates,
    wrongClientAddress,
  ].map(forEachSubject),
];

/**
 * The other rules, ordered by the importance of the problem that they detect: writes are refused;
 * the cluster is slow; a problem is imminent.
 */
const RULES: readonly SymptomRule[] = [
  differentKeys,
  lateWrites,
  fullDatabase,
  fullDirectories,
  serverErrors,
  laggingApply,
  connection,
  laggingCopy,
  savedCopies,
  slowDisk,
  frequentElections,
  largeReads,
  runawayWatcher,
  noisyClient,
  refusingRules,
  missingCompaction,
  fragmentation,
  clocks,
  versions,
  nearlyFull,
  invalidLimits,
  expiringCertificates,
  stuckNamespaces,
];

/** Returns the causes of trouble, the most important one first. */
export function diagnose(facts: Facts): readonly Verdict[] {
  const found = LOCAL_CAUSES.flatMap((rule) => rule(facts));
  const inCluster: Verdict[] = [];
  for (const verdict of CLUSTER_CAUSES.flatMap((rule) => rule(facts))) {
    const [name = ''] = verdict.members ?? [];
    if (!isExplained({ name }, inCluster)) inCluster.push(verdict);
  }
  found.push(...inCluster);
  const stored = [...removedMembers(facts), ...damagedDirectories(facts)];
  found.push(...loggedTrouble(facts, [...found, ...stored]));
  found.push(...absentNewcomer(facts, [...found, ...stored]));
  const causes = [...found, ...stored];
  const missing = [lostQuorum, repairs, emptyDirectories, missingMembers].flatMap((rule) =>
    rule(facts, causes),
  );
  // A member whose absence nothing explains must be back before another one is replaced.
  const isAbsent = subjectsOf(facts).some(
    (each) => each.condition === 'stopped' && !isExplained(each, causes),
  );
  const verdicts = [
    ...found.map((verdict) => withLogLine(facts, verdict)),
    ...(isAbsent ? [...missing, ...stored] : [...stored, ...missing]),
    ...RULES.flatMap((rule) => rule(facts, [...causes, ...missing])),
  ];
  return verdicts.length > 0 ? verdicts : incomplete(facts);
}

/** An examination that broke off must not pass for a clean result. */
const incomplete: Rule = ({ failures = [] }) => {
  if (failures.length === 0) return [];
  const text =
    'Run the doctor again: with a larger --command-timeout if the link is slow, or as a user with the role root if it was refused';
  const title = 'No problem was seen, but the examination is incomplete';
  return [{ id: 'incomplete', title, evidence: failures, next: [{ text }] }];
};
