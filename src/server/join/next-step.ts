import { formatId, type Member } from '../../member/membership/member.js';
import { quorum } from '../../member/membership/reconfiguration-check.js';
import { JoinError } from './join-error.js';

/** The member that wants to join. */
export interface Applicant {
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** The value of `--replace`; empty: none. */
  readonly replace: string;
  readonly maxLearners: number;
}

/** The cluster as a member without data sees it. */
export interface ClusterView {
  readonly members: readonly Member[];
  /** Maps the id of each member that does not answer at its peer URL to the reason. */
  readonly silent: ReadonlyMap<bigint, string>;
  /** Members that are known to run, even if they do not answer at their peer URL. */
  readonly running: ReadonlySet<bigint>;
}

export type Step =
  | { readonly kind: 'remove'; readonly member: Member }
  | { readonly kind: 'add' }
  /** The cluster lists the applicant as `member`. */
  | { readonly kind: 'start'; readonly member: Member };

/**
 * Returns the member that `--replace` names. There need not be one if the applicant replaces a
 * member of its own name.
 * @throws JoinError if there is none, or more than one
 */
export function findReplaced(applicant: Applicant, members: readonly Member[]): Member | undefined {
  const { replace, name } = applicant;
  if (replace === '') return undefined;
  const named = members.filter((member) => isNamed(member, replace));
  // Of two members, the one at our peer URL is left from an earlier attempt.
  const found = named.length > 1 ? named.filter((one) => !sharesUrl(one, applicant)) : named;
  if (found.length > 1) {
    throw new JoinError(`several members are named ${replace}; use the id: ${listOf(found)}`);
  }
  if (found.length === 1 || replace === name) return found[0];
  throw new JoinError(`--replace ${replace} names no member; the cluster has ${listOf(members)}`);
}

/**
 * Decides what a member without data does next. A voter that runs is removed only after the new
 * member has a vote; any other member that must go is removed first, because etcd adds no member
 * while it has that peer URL, and older releases add none while a member is down.
 * @param old the member to replace, if it is still a member
 * @param hasAdded whether this process has asked to be added
 * @throws JoinError if the applicant cannot join; Error if it cannot join now
 */
export function nextStep(
  applicant: Applicant,
  view: ClusterView,
  old: Member | undefined,
  hasAdded: boolean,
): Step {
  const { members } = view;
  requireReachableUrls(applicant, members);
  const holders = members.filter((member) => sharesUrl(member, applicant));
  const namesake = members.find(
    (member) => member.name === applicant.name && member !== old && !holders.includes(member),
  );
  if (namesake !== undefined) {
    throw new JoinError(
      `the cluster already has the member ${describe(namesake)}; choose another --name, or use --replace ${namesake.name}`,
    );
  }
  for (const holder of holders) {
    if (runs(holder, view)) {
      throw new Error(`${describe(holder)} has the peer URL of this member and still runs`);
    }
    // An older learner may have acknowledged entries that are lost, so it is added anew.
    const isUsable = hasNotStarted(holder) && (hasAdded || !holder.isLearner);
    if (isUsable && hasSameUrls(holder, applicant)) return { kind: 'start', member: holder };
    if (holder !== old && !isLeftOver(holder, applicant)) {
      throw new JoinError(
        `${describe(holder)} has the peer URL of this member; if it has lost its data, use --replace ${holder.name || formatId(holder.id)}`,
      );
    }
  }
  const leaving = members.filter(
    (member) => holders.includes(member) || (member === old && (old.isLearner || !runs(old, view))),
  );
  const staying = members.filter((member) => !leaving.includes(member));
  requireMajority(view, staying);
  const learners = staying.filter(({ isLearner }) => isLearner);
  if (learners.length >= applicant.maxLearners) {
    throw new Error(`--max-learners allows no learner beside ${listOf(learners)}`);
  }
  return leaving[0] === undefined ? { kind: 'add' } : { kind: 'remove', member: leaving[0] };
}

/** Whether a member has never published its client URLs. */
export function hasNotStarted({ clientUrls }: Member): boolean {
  return clientUrls.length === 0;
}

/** Returns a member's name and id for messages. */
export function describe({ name, id }: Member): string {
  return `${name || 'unstarted'} (${formatId(id)})`;
}

export function isNamed({ name, id }: Member, nameOrId: string): boolean {
  return name === nameOrId || formatId(id) === nameOrId;
}

/**
 * The voters that answer must be a majority now, and also after the promotion if the new member
 * then fails. A single voter cannot meet the second condition, and may grow anyway, as in etcd.
 */
function requireMajority({ members, silent }: ClusterView, staying: readonly Member[]): void {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const remaining = staying.filter(({ isLearner }) => !isLearner).length;
  const needed = Math.max(quorum(voters.length), remaining === 1 ? 1 : quorum(remaining + 1));
  const down = voters.filter(({ id }) => silent.has(id));
  const answering = voters.length - down.length;
  if (answering >= needed) return;
  const reasons = down.map((member) => `${describe(member)}: ${silent.get(member.id)}`);
  throw new Error(
    `the cluster could lose its majority: ${answering} of ${voters.length} voters answer, and ${needed} must; start or replace the others first: ${reasons.join('; ')}`,
  );
}

/** Catches a forgotten `--initial-advertise-peer-urls`, whose default is `localhost`. */
function requireReachableUrls({ peerUrls }: Applicant, members: readonly Member[]): void {
  const isLoopback = (url: string): boolean =>
    /^https?:\/\/(localhost|127\.[\d.]+|\[::1\]):/.test(url);
  const isUnusable = (url: string): boolean =>
    url.endsWith(':0') ||
    (isLoopback(url) && !members.some((member) => member.peerUrls.some(isLoopback)));
  if (!peerUrls.every(isUnusable)) return;
  throw new JoinError(
    `the other members cannot reach this one at ${peerUrls.join()}; set --initial-advertise-peer-urls`,
  );
}

/** Whether a member at the applicant's peer URL is left from an earlier attempt to join. */
function isLeftOver(member: Member, { name, replace }: Applicant): boolean {
  if (member.isLearner && (member.name === '' || member.name === name)) return true;
  return replace !== '' && member.name === replace;
}

function runs({ id }: Member, { silent, running }: ClusterView): boolean {
  return !silent.has(id) || running.has(id);
}

function sharesUrl(member: Member, { peerUrls }: Applicant): boolean {
  return member.peerUrls.some((url) => peerUrls.includes(url));
}

function hasSameUrls(member: Member, { peerUrls }: Applicant): boolean {
  return [...member.peerUrls].sort().join() === [...peerUrls].sort().join();
}

function listOf(members: readonly Member[]): string {
  return members.map(describe).join(', ');
}
