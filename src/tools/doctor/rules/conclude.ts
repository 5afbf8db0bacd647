/**
 * Draws the doctor's conclusion: the verdicts, and five checks. A check is ok only on evidence from
 * the running members, and fails only on evidence too. A missing fact leaves it not checked,
 * which is a shortfall unless the user has skipped that check.
 */

import { counted } from '../../../base/counted.js';
import { listText } from '../../../base/list-text.js';
import type { VerdictId } from '../catalogue/catalogue.js';
import type { Facts, MemberFacts, ServerFacts } from '../facts.js';
import type { Incident } from '../incident.js';
import { areAllEqual } from '../key-comparison.js';
import { lackOfLeader } from '../log-state.js';
import { answering, isDown, isLeaderless, isSilent, nameOf, votersOf } from '../member-state.js';
import { SIGNALS } from '../series/signals.js';
import { valueText } from '../slowness/causes/wording.js';
import { SLOW_MILLIS, usualReadMillis } from '../slowness/evidence/probes.js';
import { formerlySlowSeconds, isSlowNow } from '../slowness/evidence/symptoms.js';
import { tracksOf } from '../slowness/evidence/tracks.js';
import { incidentsOf } from '../slowness/incidents.js';
import { shareAddress } from '../urls.js';
import type { Check, Conclusion, OpenCheck, Verdict } from '../verdict.js';
import { chainAuthorities } from './certificates.js';
import { largeReads } from './clients.js';
import { diagnose } from './diagnose.js';
import { FULL_SHARE, spaces } from './space.js';

type Outcome = Omit<Check, 'name'>;

interface Definition {
  /** Says what has failed, if anything. */
  readonly failure: (facts: Facts, verdicts: readonly Verdict[]) => string | undefined;
  /** Judges what the members have told. Called only if one answers, and the others are known. */
  readonly judge: (facts: Facts) => Outcome;
  /** Whether a good answer of the members overrules what their logs and metrics end with. */
  readonly isAboutNow?: true;
}

const byVerdict =
  (...ids: readonly VerdictId[]): Definition['failure'] =>
  (_, verdicts) =>
    verdicts.find(({ id }) => ids.includes(id))?.title;

const SPACE_IDS: readonly VerdictId[] = ['quota-full', 'alarm-stale', 'quota-near', 'disk-full'];

const slownessVerdict = byVerdict(
  'apply-lags',
  'blocking-defrag',
  'expensive-requests',
  'large-lease',
  'large-reads',
  'member-crashed',
  'member-lags',
  'member-paused',
  'slow-disk',
  'slow-maintenance',
  'slow-network',
  'slow-requests',
);

const CHECKS: Readonly<Record<Check['name'], Definition>> = {
  quorum: { failure: lackOfQuorum, judge: quorum, isAboutNow: true },
  data: { failure: byVerdict('keys-differ', 'data-differs'), judge: equalData },
  latency: { failure: slowness, judge: latency, isAboutNow: true },
  space: { failure: lackOfSpace, judge: space },
  certificates: {
    failure: byVerdict('certificate-expired', 'certificate-expires', 'certificate-refused'),
    judge: certificates,
  },
};

export function conclude(facts: Facts): Conclusion {
  const verdicts = diagnose(facts);
  const checks = Object.entries(CHECKS).map(([name, definition]) => ({
    name: name as Check['name'],
    ...outcomeOf(definition, facts, verdicts),
  }));
  const isHealthy = verdicts.length === 0 && checks.every(({ state }) => state !== 'failed');
  const open = openChecks(facts, checks).filter(({ name }) => !facts.skipped?.includes(name));
  return { verdicts, checks, isHealthy, open };
}

function openChecks(facts: Facts, checks: readonly Check[]): readonly OpenCheck[] {
  // The checks are about running members, so they do not apply to files, logs and metrics alone.
  if (facts.servers.length === 0) {
    const text = 'the saved metrics show slowness, but not whether it is over';
    const isOpen = unfinishedIncidents(facts).some(({ isTimed }) => !isTimed);
    return isOpen ? [{ name: 'latency', kind: 'unconfirmed', text }] : [];
  }
  const unmade = checks.filter(({ state }) => state === 'not-checked');
  const ofKeys = facts.obstacles?.['at-rest-keys'];
  return [
    ...unmade.map(({ name, detail }) => ({ name, text: `not checked: ${name}: ${detail}` })),
    ...(ofKeys ? [{ name: 'at-rest-keys', text: `not checked: ${ofKeys}` } as const] : []),
  ].map((each) => ({ ...each, kind: 'unchecked' }));
}

/** Returns the incidents with which the logs or metrics end, unless a member tells how it is now. */
function unfinishedIncidents(facts: Facts): readonly Incident[] {
  if (answering(facts).length > 0) return [];
  return incidentsOf(facts).filter(({ state }) => state === 'unknown');
}

/** The last thing that is known of the cluster counts, until something shows that it is over. */
function unfinishedText(facts: Facts, isOfSpace: boolean): string | undefined {
  const incident = unfinishedIncidents(facts).find(
    ({ isTimed, causes }) => isTimed && SPACE_IDS.includes(causes[0].id) === isOfSpace,
  );
  return incident && `nothing shows that this is over: ${incident.causes[0].title}`;
}

function lackOfSpace(facts: Facts, verdicts: readonly Verdict[]): string | undefined {
  return byVerdict(...SPACE_IDS)(facts, verdicts) ?? unfinishedText(facts, true);
}

function outcomeOf(
  { failure, judge, isAboutNow }: Definition,
  facts: Facts,
  verdicts: readonly Verdict[],
): Outcome {
  const judged = unlessAsked(facts) ?? judge(facts);
  const detail = isAboutNow && judged.state === 'ok' ? undefined : failure(facts, verdicts);
  return detail === undefined ? judged : { state: 'failed', detail };
}

function unlessAsked(facts: Facts): Outcome | undefined {
  if (facts.servers.length === 0) return notChecked('no running member was asked');
  if (answering(facts).length === 0) return notChecked('no member has told its status');
  return facts.members.length === 0 ? notChecked('the members are not known') : undefined;
}

function ok(detail: string): Outcome {
  return { state: 'ok', detail };
}

function notChecked(detail: string): Outcome {
  return { state: 'not-checked', detail };
}

/** Names the voters whose servers lack something, or did not answer. Empty if there are none. */
function votersWithout(facts: Facts, has: (server: ServerFacts) => unknown): string {
  const servers = answering(facts).filter(has);
  const lacking = votersOf(facts).filter(({ id }) => !servers.some((each) => each.memberId === id));
  return listText(lacking.map(nameOf).sort());
}

function unlessAllAnswer(facts: Facts): Outcome | undefined {
  const silent = votersWithout(facts, () => true);
  return silent === '' ? undefined : notChecked(`${silent} could not be asked`);
}

/** A leader steps down soon after it has lost its majority, but only a read proves that it has one. */
function quorum(facts: Facts): Outcome {
  const servers = answering(facts);
  const voters = votersOf(facts);
  const leaderId = servers.find(({ readMillis }) => readMillis !== undefined)?.status?.leaderId;
  const leader = voters.find(({ id }) => id === leaderId);
  if (leader === undefined) return notChecked('no linearizable read succeeded');
  const answerOf = ({ id }: MemberFacts) => servers.find(({ memberId }) => memberId === id);
  const led = voters.filter((voter) => answerOf(voter)?.status?.leaderId === leader.id).length;
  const isKnown = voters.every((voter) => answerOf(voter) ?? isDown(facts, voter));
  const count = isKnown && 2 * led > voters.length ? led : 'a majority';
  return ok(`${count} of ${counted(voters.length, 'member')}, led by ${nameOf(leader)}`);
}

/** A member of which nothing is known may well run, so at least half must be seen not to serve. */
function lackOfQuorum(facts: Facts, verdicts: readonly Verdict[]): string | undefined {
  if (verdicts.length === 0 || answering(facts).some(({ status }) => status?.leaderId))
    return undefined;
  const { servers, logs = [] } = facts;
  const leaderless = logs.filter(lackOfLeader);
  const listed = facts.members.length > 0 ? facts.members : (leaderless[0]?.members ?? []);
  const voters = listed.filter(({ isLearner }) => !isLearner);
  const refuses = ({ failure }: ServerFacts) => failure?.layer === 'tcp' && !isSilent({ failure });
  const lacking = voters.filter(({ id }) =>
    [...servers.filter((each) => isLeaderless(each) || refuses(each)), ...leaderless].some(
      ({ memberId }) => memberId === id,
    ),
  );
  if (lacking.length === 0 || 2 * lacking.length < voters.length) return undefined;
  return `stopped or without a leader: ${lacking.length} of ${counted(voters.length, 'member')}`;
}

function equalData(facts: Facts): Outcome {
  const { hashes } = facts;
  const voters = votersOf(facts);
  const hasLearner = voters.length < facts.members.length;
  const learners = hasLearner ? '; learners give no hash' : '';
  if (voters.length === 1)
    return { state: 'not-applicable', detail: `there is only one voter${learners}` };
  if (facts.skipped?.includes('data')) return notChecked('skipped with --skip');
  if (hashes === undefined)
    return unlessAllAnswer(facts) ?? notChecked(facts.hashProblem ?? 'the members gave no hashes');
  const lacking = votersWithout(facts, ({ memberId }) =>
    hashes.some((hash) => hash.memberId === memberId),
  );
  if (lacking !== '') return unlessAllAnswer(facts) ?? notChecked(`there is no hash of ${lacking}`);
  const number = (value = 0): string => valueText(Math.max(value, 0), 'number');
  if (areAllEqual(hashes))
    return ok(`equal hashes at revision ${number(hashes[0]?.revision)}${learners}`);
  const histories = voters.flatMap((voter) =>
    hashes
      .filter(({ memberId }) => memberId === voter.id)
      .map(
        (each) => `${nameOf(voter)} ${number(each.compactRevision)} to ${number(each.revision)}`,
      ),
  );
  return notChecked(`the hashes do not show equal keys; their revisions: ${histories.join(', ')}`);
}

/** Beside an outage, which explains it, slowness gets no verdict of its own. */
function slowness(facts: Facts, verdicts: readonly Verdict[]): string | undefined {
  const names = tracksOf(facts).flatMap((track) => (isSlowNow(track) ? track.name : []));
  const measured = names.length === 0 ? undefined : `requests are slow at ${listText(names)}`;
  return slownessVerdict(facts, verdicts) ?? measured ?? unfinishedText(facts, false);
}

/** Reads need not wait for the disk, so its times count too. Both are those of the slowest member. */
function latency(facts: Facts): Outcome {
  const unread = votersWithout(facts, ({ readMillis }) => readMillis !== undefined);
  const unmeasured = votersWithout(facts, ({ metrics }) => metrics);
  if (unread !== '')
    return unlessAllAnswer(facts) ?? notChecked(`no linearizable read succeeded at ${unread}`);
  if (unmeasured !== '') return notChecked(`there are no metrics of ${unmeasured}`);
  const tracks = tracksOf(facts).filter(({ server }) => server?.readMillis !== undefined);
  const doubtful = tracks.filter(
    (track) => isSlowNow(track) || (track.server && formerlySlowSeconds(track.server)),
  );
  if (doubtful.length > 0 || largeReads(facts).length > 0)
    return notChecked('the metrics show signs of slowness');
  const readMillis = Math.max(...tracks.map(({ server }) => usualReadMillis(server)));
  const reads = valueText(readMillis / 1000, 'seconds');
  if (readMillis >= SLOW_MILLIS)
    return notChecked(`reads take ${reads} from here, which may be due to the distance`);
  const fsyncs = tracks
    .map(({ totals }) => (totals ? SIGNALS.fsync.valueIn(totals) : Number.NaN))
    .filter(Number.isFinite);
  if (fsyncs.length === 0) return ok(`reads ${reads}, no WAL fsync so far`);
  const fsync = valueText(Math.max(...fsyncs), 'seconds');
  if (1000 * Math.max(...fsyncs) >= SLOW_MILLIS)
    return notChecked(`WAL fsyncs have taken ${fsync} on average, but are not seen to be slow now`);
  return ok(`reads ${reads}, WAL fsyncs ${fsync}`);
}

function space(facts: Facts): Outcome {
  const all = spaces(facts);
  // A status has the quota since etcd 3.6. Only the metrics show why a large file is large.
  const unmeasured = votersWithout(facts, (server) => {
    const { fileBytes = 0, quotaBytes = 0 } = all.find((each) => each.server === server) ?? {};
    return server.metrics ?? (server.status?.quotaBytes && fileBytes <= FULL_SHARE * quotaBytes);
  });
  if (unmeasured !== '')
    return unlessAllAnswer(facts) ?? notChecked(`there are no metrics of ${unmeasured}`);
  const alarm = all.flatMap(({ server }) => server.status?.alarms ?? [])[0];
  if (alarm !== undefined) return { state: 'failed', detail: `the ${alarm.kind} alarm is active` };
  // The largest ranges are read only if they may reveal a problem that the sizes do not show.
  if (facts.obstacles?.space !== undefined) return notChecked(facts.obstacles.space);
  if (all.every(({ quotaBytes }) => !Number.isFinite(quotaBytes))) return ok('no quota, no alarm');
  const share = Math.max(...all.map(({ fileBytes, quotaBytes }) => fileBytes / quotaBytes));
  return ok(`${valueText(share, 'share')} of the quota, no alarm`);
}

function certificates(facts: Facts): Outcome {
  const { members, servers, ports = [] } = facts;
  const usesTls = (url: string): boolean => /^(https|unixs):/.test(url);
  const peerUrls = members.flatMap((member) => member.peerUrls).filter(usesTls);
  const peerPorts = ports.filter(
    ({ url, certificate }) => certificate && shareAddress(peerUrls, [url]),
  );
  const unreadClientPorts = members.filter(
    ({ id, clientUrls }) =>
      clientUrls.some(usesTls) && !servers.some((each) => each.memberId === id && each.certificate),
  );
  const unreadPeerPorts = members.filter(
    (member) =>
      member.peerUrls.some(usesTls) &&
      !peerPorts.some(({ url }) => shareAddress(member.peerUrls, [url])),
  );
  for (const [kind, unread] of [
    ['client', unreadClientPorts],
    ['peer', unreadPeerPorts],
  ] as const) {
    const names = listText(unread.map(nameOf).sort());
    if (names !== '') return notChecked(`none could be read at the ${kind} port of ${names}`);
  }
  const days = [...servers, ...peerPorts].flatMap(({ certificate }) => certificate?.daysLeft ?? []);
  if (days.length === 0) return { state: 'not-applicable', detail: 'the members use no TLS' };
  // A single member has no peer that could refuse its certificate.
  for (const { url, flaw, trust } of members.length > 1 ? peerPorts : []) {
    const reason = (flaw ?? trust?.flaw)?.reason;
    if (reason !== undefined) return notChecked(`that of ${url} may be refused: ${reason}`);
  }
  // Only a member that has a leader shows that the others accept its certificate.
  const isolated = votersWithout(facts, ({ status }) => status?.leaderId);
  if (isolated !== '') return notChecked(`${isolated} is not seen to serve with its own`);
  const ofAuthorities = chainAuthorities(facts).map(({ authority }) => authority.daysLeft);
  const least = Math.min(...days, ...ofAuthorities);
  if (least < 0)
    return notChecked('an authority in their chain has expired, which clients may not need');
  return ok(`valid for another ${counted(least, 'day')}`);
}
