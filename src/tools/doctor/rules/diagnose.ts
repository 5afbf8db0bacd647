/**
 * Runs all of the doctor's rules on the facts, and orders their verdicts. Rules that find a cause
 * run first. Rules that report a symptom, such as a member that is down, run later and leave out
 * what a cause already explains. No rule touches a file or the network.
 */

import { withRootNote } from '../advice.js';
import { passEvidenceGate } from '../evidence-gate.js';
import type { Facts } from '../facts.js';
import { forEachSubject, isExplained, subjectsOf } from '../subjects.js';
import type { DraftVerdict, Rule, SymptomRule, Verdict } from '../verdict.js';
import { absentNewcomer } from './absent-newcomer.js';
import { wrongClientAddress, wrongPeerAddress } from './addresses.js';
import { wrongAtRestKeys } from './at-rest-keys.js';
import { expiredCertificates, expiringCertificates } from './certificates.js';
import { runawayWatcher } from './clients.js';
import { clocks } from './clocks.js';
import { copiedDirectory, otherClusters, restoredAlone } from './clusters.js';
import { connection, overloadedServers } from './connection.js';
import { containerOnLoopback } from './container-loopback.js';
import { damagedDirectories, fullDirectories, removedMembers } from './directories.js';
import { frequentElections } from './elections.js';
import { emptiedCluster } from './emptied-cluster.js';
import { fightingWriters } from './hot-keys.js';
import { emptyDirectories, failedJoin } from './joining.js';
import { differentKeys } from './keys.js';
import { leakedLeases } from './leaked-leases.js';
import { leakedWatchers } from './leaked-watchers.js';
import { leftForce } from './left-force.js';
import { incompleteLogs } from './log/incomplete.js';
import { loggedTrouble, withLogLine } from './logged-trouble.js';
import { measuredOutages } from './measured-outages.js';
import { mismatchedDatabases } from './mismatched-database.js';
import { closedMounts, readOnlyMounts } from './mounts.js';
import { stuckNamespaces } from './namespaces.js';
import { invalidLimits, noisyClient, refusingRules } from './noisy-client.js';
import { refusedCertificates } from './peer-certificates.js';
import { failingRequests, fewDescriptors, slowWatchers } from './pressure.js';
import { lostQuorum, missingMembers } from './quorum.js';
import { repairs } from './repairs.js';
import { laggingApply, serverErrors } from './server-errors.js';
import { slowNow } from './slowness.js';
import { fragmentation, fullDatabase, largeHistory, nearlyFull } from './space.js';
import { splitDirectories } from './split-directories.js';
import { laggingStandby, lateWrites, savedCopies } from './standby.js';
import { unusableFiles, unusablePorts } from './start-resources.js';
import { misreadSettings, refusedSettings, wrongSelf } from './start-settings.js';
import { unusedDirectories, unusedLog } from './unused-directories.js';
import { v2Keys, versionStep, versions } from './versions.js';

/**
 * The rules for faults in a member's own certificates, settings and files. These faults are
 * independent of each other, so all of them are reported.
 */
const LOCAL_CAUSES: readonly Rule[] = [
  expiredCertificates,
  ...[misreadSettings, refusedSettings, unusableFiles, readOnlyMounts, closedMounts, leftForce].map(
    forEachSubject,
  ),
];
/**
 * The further rules that find why a member does not start or is cut off, in the order in which etcd
 * meets these faults. Only the first verdict about each member is reported, because that fault
 * often brings the later ones about.
 */
const CLUSTER_CAUSES: readonly Rule[] = [
  forEachSubject(unusedDirectories),
  otherClusters,
  splitDirectories,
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
    containerOnLoopback,
  ].map(forEachSubject),
];

/**
 * The other rules, ordered by the importance of the problem that they detect: writes are refused;
 * the cluster is slow; a problem is imminent.
 */
const OTHER_RULES: readonly SymptomRule[] = [
  emptiedCluster,
  mismatchedDatabases,
  differentKeys,
  wrongAtRestKeys,
  lateWrites,
  fullDatabase,
  fullDirectories,
  serverErrors,
  laggingApply,
  connection,
  laggingStandby,
  savedCopies,
  measuredOutages,
  slowNow,
  overloadedServers,
  frequentElections,
  runawayWatcher,
  noisyClient,
  refusingRules,
  failingRequests,
  slowWatchers,
  leakedLeases,
  leakedWatchers,
  fewDescriptors,
  fightingWriters,
  largeHistory,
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
  const verdicts = draftVerdicts(facts);
  return (verdicts.length > 0 ? verdicts : incomplete(facts)).map((draft) =>
    withRootNotes(facts, passEvidenceGate(facts, draft)),
  );
}

function withRootNotes(facts: Facts, verdict: Verdict): Verdict {
  const next = verdict.next.map((step) => ({
    ...step,
    text: withRootNote(facts, step.text, step.command),
  }));
  return { ...verdict, next };
}

/** Returns what the rules find, with all the procedures that they propose. */
export function draftVerdicts(facts: Facts): readonly DraftVerdict[] {
  const memberCauses = [...LOCAL_CAUSES.flatMap((rule) => rule(facts)), ...clusterCauses(facts)];
  const directoryCauses = [...removedMembers(facts), ...damagedDirectories(facts)];
  // These two name a cause only for members that nothing has explained so far.
  memberCauses.push(...loggedTrouble(facts, [...memberCauses, ...directoryCauses]));
  memberCauses.push(...absentNewcomer(facts, [...memberCauses, ...directoryCauses]));
  const causes = [...memberCauses, ...directoryCauses];

  const absences = [lostQuorum, repairs, emptyDirectories, missingMembers].flatMap((rule) =>
    rule(facts, causes),
  );
  // The advice for a damaged directory is to replace its member, which needs a majority. So if
  // another member is just stopped, the advice to start that one comes first.
  const hasUnexplainedStop = subjectsOf(facts).some(
    (each) => each.condition === 'stopped' && !isExplained(each, causes),
  );
  return [
    ...memberCauses.map((verdict) => withLogLine(facts, verdict)),
    ...(hasUnexplainedStop ? [...absences, ...directoryCauses] : [...directoryCauses, ...absences]),
    ...OTHER_RULES.flatMap((rule) => rule(facts, [...causes, ...absences])),
  ];
}

/** Returns the first verdict of {@link CLUSTER_CAUSES} about each member. */
function clusterCauses(facts: Facts): readonly DraftVerdict[] {
  const found: DraftVerdict[] = [];
  for (const verdict of CLUSTER_CAUSES.flatMap((rule) => rule(facts))) {
    const [name = ''] = verdict.members ?? [];
    if (!isExplained({ name }, found)) found.push(verdict);
  }
  return found;
}

/**
 * Reports an examination in which some requests failed, so that it does not pass for a clean
 * result.
 */
const incomplete: Rule = (facts) => {
  const { failures = [] } = facts;
  const ofLogs = incompleteLogs(facts);
  if (ofLogs.length > 0) return ofLogs;
  if (failures.length === 0) return [];
  if (facts.servers.length + facts.directories.length === 0) {
    const title = 'Incomplete: these sources do not show that the cluster is healthy';
    const text = 'Supply what is missing, or ask the cluster itself with --endpoints';
    return [{ id: 'incomplete', title, evidence: failures, next: [{ text }] }];
  }
  const text =
    'Run the doctor again: with what is asked for above, with a larger --command-timeout if the link is slow, or as a user with the root role if it was refused';
  const title = 'No problem was seen, but the examination is incomplete';
  return [{ id: 'incomplete', title, evidence: failures, next: [{ text }] }];
};
