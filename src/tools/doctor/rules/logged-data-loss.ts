/** The advice for a member whose server log says that its data is of no use, and what that rests on. */

import { listText } from '../../../base/list-text.js';
import type { Facts, MemberFacts } from '../facts.js';
import { type Failure, ownPeerUrls, peersOf } from '../log-state.js';
import { allOrNothing, asOptional } from '../procedure.js';
import { rejoinProcedure, rejoinWithQuorum } from '../rejoin-steps.js';
import type { Advice, Premise } from '../verdict.js';
import { type Author, examineStep, healthCommand } from './log/authors.js';
import { replacementProcedure } from './recovery.js';

const DAMAGE: readonly Failure['kind'][] = [
  'damaged',
  'damaged-wal',
  'outdated-database',
  'database-crash',
];

export function replaceMember(author: Author, facts: Facts, failure: Failure): readonly Advice[] {
  const { member, directory, name, log } = author;
  const peerUrls = author.peerUrls.length > 0 ? author.peerUrls : ownPeerUrls(log);
  if (facts.clusterId === undefined) return replaceFromLog(author, facts, failure);
  if (member !== undefined) return [replacementProcedure(facts, member, directory)];
  if (peerUrls.length === 0) return [examineStep(author, facts)];
  return [
    rejoinProcedure(facts, { id: '', name, peerUrls, clientUrls: [], isLearner: false }, directory),
  ];
}

/**
 * No running member was reached. The steps are right only if the others have quorum and the log is
 * not outdated, so they follow the check of that, and are optional.
 */
function replaceFromLog(author: Author, facts: Facts, { kind }: Failure): readonly Advice[] {
  const { name, log, directory } = author;
  const peers = peersOf(log);
  const examine = examineStep(author, facts);
  const isRemoved = kind === 'removed';
  // Until it is removed, a member counts towards the quorum that its removal needs.
  const mayHaveQuorum = peers.filter(({ isLearner }) => !isLearner).length >= (isRemoved ? 1 : 2);
  const own: MemberFacts = {
    // A start may fail before it logs the id. `member remove` takes a name too, unless that
    // looks like an id.
    id: log.memberId ?? (/^[\da-f]+$/i.test(name) ? 'MEMBER_ID' : name),
    name,
    peerUrls: ownPeerUrls(log),
    clientUrls: [],
    isLearner: false,
  };
  const areUrlsKnown = [own, ...peers].every(({ peerUrls }) => peerUrls.length > 0);
  if (!mayHaveQuorum || !areUrlsKnown || log.name === undefined) return [examine];
  const others = peers.map((peer): MemberFacts => ({ isLearner: false, ...peer, clientUrls: [] }));
  const reported: Facts = { ...facts, members: isRemoved ? others : [...others, own] };
  const conditional = allOrNothing(
    {
      text: `Only if both are true, ${isRemoved ? `add ${name} again` : `replace ${name}`} with the next steps`,
    },
    rejoinWithQuorum(reported, own, directory),
    { ...examine, text: `If there is no quorum, delete nothing. ${examine.text}` },
  );
  return [
    {
      text: `First check that ${name} is still down, and that there is quorum with ${listText(peers.map((peer) => peer.name))}, which its server log cannot show`,
      command: healthCommand(author, facts),
    },
    asOptional(conditional),
  ];
}

/** Says whether a failure in a log is enough to replace the member. */
export function premiseOf(author: Author, facts: Facts, failure: Failure): Premise {
  const claim = doubtAbout(author, facts, failure);
  return claim === undefined
    ? { basis: 'conclusive' }
    : { basis: 'reported', claim, check: examineStep(author, facts) };
}

function doubtAbout(
  { name, member, directory, log }: Author,
  facts: Facts,
  { kind, isFatal }: Failure,
): string | undefined {
  if (!isFatal) return 'that the process has ended with this error';
  if (kind === 'database-crash')
    return 'that the file is at fault, and not the memory or the file system';
  if (kind === 'keys-differ') return `that ${name} has the wrong keys, and not the others`;
  if (DAMAGE.includes(kind) && directory?.damage.length === 0)
    return `that ${directory.path} is damaged: the doctor found no damage in it`;
  if (kind === 'bootstrapped' && directory?.self !== undefined)
    return `that the data is lost: ${directory.path} has data`;
  if (log.runs.at(-1)?.end === undefined) return 'that its latest attempt to start has failed too';
  if (facts.clusterId === undefined) return undefined;
  if (member === undefined)
    return log.clusterId === facts.clusterId ? undefined : 'that the log is from this cluster';
  // Ids are never used again. A member that was added again has no name until it starts.
  const isSameMember =
    log.memberId === undefined ? log.name === member.name : log.memberId === member.id;
  const isOutdated = kind === 'removed' ? member.name !== '' : !isSameMember;
  return isOutdated ? `that the log is from the cluster's current member ${name}` : undefined;
}
