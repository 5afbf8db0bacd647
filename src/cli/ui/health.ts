import type { FileExamination } from '../../tools/doctor/examination/examine-source.js';
import type { Examination } from '../../tools/doctor/examination/run-examination.js';
import type { Facts, MemberFacts } from '../../tools/doctor/facts.js';
import { answering, isDown } from '../../tools/doctor/member-state.js';
import { reportText } from '../../tools/doctor/report.js';
import { conclude } from '../../tools/doctor/rules/conclude.js';
import { summaryOf } from '../../tools/doctor/slowness/summary.js';
import { type ExaminedDatabase, faultOf } from '../../tools/replay/examination/examine-database.js';
import { hexId } from '../output/go-text.js';
import { incidentsForPage, slowRequestsForPage } from './incidents.js';
import type { Health, Member } from './page/api.js';

/*
 * Answers the page's request for the view Health, with the findings of `doctor` for a cluster or a
 * data directory, and with a check of the pages and rows for a database file.
 */

/** Returns what `doctor` says about a cluster, a data directory or server logs. */
export function healthOfFacts(facts: Facts): Health {
  const { verdicts: findings, checks, isHealthy } = conclude(facts);
  const notes = [
    ...facts.directories
      .flatMap((directory) => directory.notes ?? [])
      .map((text) => `Note: ${text}.`),
    ...facts.omissions.map((text) => `Not examined: ${text}`),
  ];
  const known = facts.members.length > 0 ? facts.members : (facts.directories[0]?.members ?? []);
  const incidents = incidentsForPage(facts, findings);
  const { remarks } = summaryOf(facts, findings, 0);
  const isWell = isHealthy && incidents.length === 0;
  const areOver = isHealthy && incidents.every(({ state }) => state === 'over');
  const pastOnly = areOver ? ['The incidents below are over.'] : [];
  return {
    incidents,
    slowRequests: slowRequestsForPage(facts),
    members: known.map((member) => memberOf(facts, member)),
    findings,
    ...(answering(facts).length > 0 && { checks }),
    notes: [
      ...(isWell
        ? reportText(facts, [], undefined, { checks, listsChecks: false })
            .trimEnd()
            .split('\n')
            .filter(Boolean)
        : [...pastOnly, ...notes]),
      ...remarks,
    ],
  };
}

/** Returns the health of what the page shows, with what server logs and metrics add to it. */
export function healthOfSource(examination: Examination | FileExamination): Health {
  if ('facts' in examination) {
    const { facts, backupNotes } = examination;
    return { ...healthOfFacts(facts), ...(backupNotes.length > 0 && { backups: backupNotes }) };
  }
  const ofFile = healthOfFile(examination.database);
  if (examination.pastFacts === undefined) return ofFile;
  const ofLogs = healthOfFacts(examination.pastFacts);
  return {
    ...ofLogs,
    members: ofFile.members,
    findings: [...ofFile.findings, ...ofLogs.findings],
    notes: [...ofFile.notes, ...ofLogs.notes],
  };
}

function memberOf(facts: Facts, member: MemberFacts): Member {
  const { id, name, clientUrls, peerUrls, isLearner } = member;
  const { status } = facts.servers.find((each) => each.memberId === id && each.status) ?? {};
  const shown = { id, name, urls: clientUrls.length > 0 ? clientUrls : peerUrls, status };
  if (status === undefined) {
    const isOwner = facts.directories.some(({ memberId }) => memberId === id);
    if (isOwner) return { ...shown, state: 'this directory', isTroubled: false };
    if (facts.servers.length === 0) return { ...shown, state: 'not asked', isTroubled: false };
    return { ...shown, state: isDown(facts, member) ? 'down' : 'no answer', isTroubled: true };
  }
  if (status.leaderId === '') return { ...shown, state: 'has no leader', isTroubled: true };
  const state = status.leaderId === id ? 'leader' : isLearner ? 'learner' : 'follower';
  return { ...shown, state, isTroubled: false };
}

/** Returns the faults of a database file, and the members that it lists. */
function healthOfFile(database: ExaminedDatabase | undefined): Health {
  if (database === undefined) {
    return {
      members: [],
      findings: [],
      notes: ['There is no database. etcdkit wal verify checks a WAL.'],
    };
  }
  const { cluster } = database;
  const fault = faultOf(database);
  const findings = [
    ...(fault === undefined
      ? []
      : [{ title: 'The database is damaged', evidence: [`It ${fault}`] }]),
    ...(cluster?.alarms ?? []).map((alarm) => ({
      title: `The cluster had a ${alarm} alarm`,
      evidence: ['The alarm is stored in this database'],
    })),
  ];
  return {
    members: (cluster?.members ?? []).map(({ id, name, clientUrls, peerUrls, isLearner }) => ({
      id: hexId(id),
      name,
      state: isLearner ? 'learner' : 'voter',
      isTroubled: false,
      urls: clientUrls.length > 0 ? clientUrls : peerUrls,
    })),
    findings: findings.map((finding) => ({ ...finding, next: [] })),
    notes: findings.length > 0 ? [] : ['No problem found in the pages and rows of the database.'],
  };
}
