/** Decides to which member each section belongs. */

import type { Account } from './account.js';
import { isRotated, originIn, seriesOf } from './file-names.js';
import { compareIdentities, type Identity, updateIdentity } from './identity.js';
import { MAX_DISORDER_MILLIS } from './log-time.js';
import type { MemberLog } from './record.js';
import type { Section, StreamFacts } from './section.js';

const MAX_MEMBERS = 64;
/** A clock that is set back, or a thread that was held up, puts lines this far out of order. */
const MAX_SETBACK_MILLIS = 60_000;
/** Fewer lines than this that are out of order are no log of their own. */
const MAX_STRAY_LINES = 20;

export class Member {
  readonly sections: Section[] = [];
  readonly identity: Identity = {};
  readonly streams = new Set<StreamFacts>();
  readonly series = new Set<string>();
  origin: string | undefined;
  /** The section that ends last. */
  newest: Section;

  constructor(first: Section) {
    this.newest = first;
    this.add(first);
  }

  add(section: Section): void {
    const { stream, identity, lastTime = 0 } = section;
    this.sections.push(section);
    this.streams.add(stream);
    this.series.add(seriesOf(stream.source));
    this.origin ??= stream.origin;
    updateIdentity(this.identity, identity);
    if (stream.hasOwnLines && lastTime >= (this.newest.lastTime ?? 0)) this.newest = section;
  }

  log({ unreadSources }: Account): MemberLog {
    const { source } = this.newest.stream;
    const others = new Set([...this.streams].map((stream) => stream.source));
    others.delete(source);
    const mayBeNewer = (unread: string): boolean =>
      this.series.has(seriesOf(unread)) &&
      (unread === source || !isRotated(unread) || isRotated(source));
    return {
      sources: [...others, source],
      origin: this.origin ?? originIn(source),
      name: this.identity.name,
      memberId: this.identity.memberId,
      firstTime: this.sections.find(({ firstTime }) => firstTime !== undefined)?.firstTime,
      lastTime: this.newest.lastTime,
      isFragment: ![...this.streams].some(({ isIdentified }) => isIdentified),
      isEndUnread: unreadSources.some(mayBeNewer),
    };
  }
}

export function membersOf(all: readonly Section[], account: Account): readonly Member[] {
  const sections = all.filter(({ stream }) => !stream.isRefused);
  supplyYears(sections);
  // Sections without a time and those of supervisors come last, when the members are known.
  const rank = ({ firstTime, stream }: Section): number =>
    (stream.hasOwnLines ? firstTime : undefined) ?? Number.MAX_SAFE_INTEGER;
  sections.sort((a, b) => rank(a) - rank(b) || (a.lastTime ?? 0) - (b.lastTime ?? 0));
  const members: Member[] = [];
  for (const section of sections) {
    const { source, hasOwnLines } = section.stream;
    const found = hasOwnLines ? authorsOf(section, members) : subjectsOf(section, members);
    const [member] = found;
    if (member === undefined) {
      if (members.length < MAX_MEMBERS) members.push(new Member(section));
      else account.addUnread(source, `the logs are from more than ${MAX_MEMBERS} members`);
    } else if (hasOwnLines || (found.length === 1 && section.firstTime !== undefined)) {
      member.add(section);
    } else {
      const [first] = section.records();
      const lack = found.length === 1 ? 'when' : 'which member wrote it';
      account.addUnread(`a line of ${source}`, `it does not say ${lack}: ${first?.text}`);
    }
  }
  return members;
}

function supplyYears(sections: readonly Section[]): void {
  const dated = sections.flatMap(({ stream, lastTime }) =>
    stream.hasYear ? (lastTime ?? []) : [],
  );
  if (dated.length === 0) return;
  const latest = Math.max(...dated);
  for (const section of sections) if (!section.stream.hasYear) section.inferYearFrom(latest);
}

/** Returns the members that may have written a section, by the strongest evidence that there is. */
function authorsOf(section: Section, members: readonly Member[]): readonly Member[] {
  const { identity, stream, firstTime = Number.POSITIVE_INFINITY } = section;
  const comparison = (member: Member) => compareIdentities(member.identity, identity);
  const overlap = ({ newest }: Member): number => (newest.lastTime ?? 0) - firstTime;
  // Two servers that log at the same time are two members, even if they claim the same id.
  const follows = (member: Member): boolean =>
    overlap(member) <= (section.beginsWithStart ? 0 : MAX_DISORDER_MILLIS);
  const isOutOfOrder = (member: Member): boolean =>
    comparison(member) === 'same' ||
    (!section.beginsWithStart &&
      (overlap(member) <= MAX_SETBACK_MILLIS || section.length < MAX_STRAY_LINES));
  const hasOtherOrigin = ({ origin }: Member): boolean =>
    (origin ?? stream.origin) !== (stream.origin ?? origin);
  const series = seriesOf(stream.source);
  return firstMatches(
    members.filter((member) => comparison(member) !== 'different'),
    [
      (member) => stream.origin !== undefined && member.origin === stream.origin,
      (member) => comparison(member) === 'same' && follows(member),
      (member) => member.streams.has(stream) && isOutOfOrder(member),
      (member) => overlap(member) >= 0 && member.newest.hasBeginningOf(section),
      (member) => member.series.has(series) && follows(member) && !hasOtherOrigin(member),
    ],
  );
}

/** Returns the members about which a supervisor's own file may speak. */
function subjectsOf({ stream }: Section, members: readonly Member[]): readonly Member[] {
  const host = stream.origin;
  // kubeadm names a pod `etcd-HOST`, and k3s names a member `HOST-1a2b3c4d`.
  const isOnHost = ({ origin, identity }: Member): boolean =>
    host !== undefined &&
    [origin, origin?.replace(/^etcd-/, ''), identity.name?.replace(/-[0-9a-f]{8}$/, '')].includes(
      host,
    );
  const nearness = ({ newest }: Member): number =>
    sharedDirectories(newest.stream.source, stream.source);
  const greatest = Math.max(...members.map(nearness));
  const mayBeOnHost = ({ origin }: Member): boolean => origin === undefined || host === undefined;
  return firstMatches(members, [
    isOnHost,
    (member) => mayBeOnHost(member) && nearness(member) === greatest,
  ]);
}

function firstMatches(
  members: readonly Member[],
  tests: readonly ((member: Member) => boolean)[],
): readonly Member[] {
  for (const test of tests) {
    const matches = members.filter(test);
    if (matches.length > 0) return matches;
  }
  return [];
}

function sharedDirectories(path: string, other: string): number {
  const [steps = [], otherSteps = []] = [path, other].map((each) => each.split(/[\\/]/));
  const different = steps.findIndex((step, at) => step !== otherSteps[at]);
  return different < 0 ? steps.length : different;
}
