import type { Facts } from '../facts.js';
import type { Rule, Verdict } from '../verdict.js';
import { expiredCertificates, expiringCertificates } from './certificates.js';
import { largeReads, runawayWatcher } from './clients.js';
import { clocks } from './clocks.js';
import { connection } from './connection.js';
import { damagedDirectories, fullDirectories, removedMembers } from './directories.js';
import { slowDisk } from './disk.js';
import { laggingCopy, lateWrites, savedCopies } from './following.js';
import { differentKeys } from './keys.js';
import { stuckNamespaces } from './namespaces.js';
import { invalidLimits, noisyClient, refusingRules } from './noisy-client.js';
import { lostQuorum, missingMembers } from './quorum.js';
import { repairs } from './repairs.js';
import { fragmentation, fullDatabase, missingCompaction, nearlyFull } from './space.js';
import { versions } from './versions.js';

/**
 * The rules, ordered by the importance of the problem that they detect: nothing works; a member is
 * missing; writes are refused; the cluster is slow; a problem is imminent. A missing member ranks
 * high because it must be running before members are replaced or defragmented.
 */
const RULES: readonly Rule[] = [
  expiredCertificates,
  lostQuorum,
  repairs,
  missingMembers,
  removedMembers,
  damagedDirectories,
  differentKeys,
  lateWrites,
  fullDatabase,
  fullDirectories,
  connection,
  laggingCopy,
  savedCopies,
  slowDisk,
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
  const verdicts = RULES.flatMap((rule) => rule(facts));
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
