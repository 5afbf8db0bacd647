import type { RaftCore } from './core.js';
import {
  EntryType,
  idText,
  type Message,
  MessageType,
  messageTypeName,
  NONE,
  newMessage,
  Role,
} from './types.js';

/**
 * The kind of campaign: a pre-election that checks whether the member could win, a real election,
 * or an election for a leadership transfer.
 */
export type CampaignType = 'pre-election' | 'election' | 'transfer';

/**
 * Marks vote requests of a leadership transfer. Members must not ignore them, even if they have a
 * working leader.
 */
const TRANSFER_CONTEXT = Buffer.from('CampaignTransfer');

/** Starts an election if this member can become leader. */
export function startCampaign(core: RaftCore, type: CampaignType): void {
  const self = idText(core.id);
  if (core.role === Role.Leader) {
    core.logger.debug(`${self} ignoring MsgHup because already leader`);
    return;
  }
  if (!core.isPromotable()) {
    core.logger.warn(`${self} is unpromotable and can not campaign`);
    return;
  }
  if (hasUnappliedConfChange(core)) {
    core.logger.warn(
      `${self} cannot campaign at term ${core.term} since there are still pending configuration ` +
        'changes to apply',
    );
    return;
  }
  core.logger.info(`${self} is starting a new election at term ${core.term}`);
  campaign(core, type);
}

/**
 * Whether a committed configuration change is not applied yet. In that case the current voters are
 * unknown.
 */
function hasUnappliedConfChange(core: RaftCore): boolean {
  const { log } = core;
  let low = Math.max(log.applied + 1, log.firstIndex());
  while (low <= log.committed) {
    const page = log.slice(low, log.committed + 1, core.config.maxCommittedSizePerReady);
    if (page.some((entry) => entry.type !== EntryType.Normal)) return true;
    low += page.length;
  }
  return false;
}

export function campaign(core: RaftCore, type: CampaignType): void {
  let term: number;
  let request: MessageType;
  if (type === 'pre-election') {
    core.becomePreCandidate();
    request = MessageType.PreVote;
    // Ask for votes in the next term, because the real election would use that term.
    term = core.term + 1;
  } else {
    core.becomeCandidate();
    request = MessageType.Vote;
    term = core.term;
  }
  const lastTerm = core.log.lastTerm();
  const lastIndex = core.log.lastIndex();
  for (const id of core.tracker.config.voters.ids) {
    if (id === core.id) {
      // Like any other vote, the member's own vote counts only when it is on disk.
      sendVoteResponse(core, id, request, term, false);
      continue;
    }
    core.logger.info(
      `${idText(core.id)} [logterm: ${lastTerm}, index: ${lastIndex}] sent ` +
        `${messageTypeName(request)} request to ${idText(id)} at term ${core.term}`,
    );
    const message = newMessage(request, id);
    message.term = term;
    message.index = lastIndex;
    message.logTerm = lastTerm;
    if (type === 'transfer') message.context = TRANSFER_CONTEXT;
    core.send(message);
  }
}

function sendVoteResponse(
  core: RaftCore,
  to: bigint,
  request: MessageType,
  term: number,
  reject: boolean,
): void {
  const type = request === MessageType.Vote ? MessageType.VoteResp : MessageType.PreVoteResp;
  const message = newMessage(type, to);
  message.term = term;
  message.reject = reject;
  core.send(message);
}

function logVoteDecision(core: RaftCore, request: Message, verb: string, suffix = ''): void {
  core.logger.info(
    `${idText(core.id)} [logterm: ${core.log.lastTerm()}, index: ${core.log.lastIndex()}, ` +
      `vote: ${idText(core.vote)}] ${verb} ${idText(request.from)} ` +
      `[logterm: ${request.logTerm}, index: ${request.index}] at term ${core.term}${suffix}`,
  );
}

/**
 * Whether to ignore a vote request of a higher term because this member has heard from its leader
 * within the election timeout. A member that was partitioned from the cluster must not be able to
 * depose a working leader.
 */
export function ignoresVoteRequest(core: RaftCore, request: Message): boolean {
  if (request.type !== MessageType.Vote && request.type !== MessageType.PreVote) return false;
  const { electionTick, checkQuorum } = core.config;
  const inLease = checkQuorum && core.lead !== NONE && core.electionElapsed < electionTick;
  if (!inLease || request.context.equals(TRANSFER_CONTEXT)) return false;
  const remaining = electionTick - core.electionElapsed;
  logVoteDecision(
    core,
    request,
    `ignored ${messageTypeName(request.type)} from`,
    `: lease is not expired (remaining ticks: ${remaining})`,
  );
  return true;
}

export function rejectVote(core: RaftCore, request: Message): void {
  logVoteDecision(core, request, `rejected ${messageTypeName(request.type)} from`);
  sendVoteResponse(core, request.from, request.type, core.term, true);
}

/**
 * Answers a vote request of the current term, or a pre-vote request of a later one. Learners vote
 * too, because they may not know yet that they were promoted.
 */
export function handleVoteRequest(core: RaftCore, request: Message): void {
  const canVote =
    core.vote === request.from ||
    (core.vote === NONE && core.lead === NONE) ||
    (request.type === MessageType.PreVote && request.term > core.term);
  if (!canVote || !core.log.isUpToDate(request.index, request.logTerm)) {
    rejectVote(core, request);
    return;
  }
  logVoteDecision(core, request, `cast ${messageTypeName(request.type)} for`);
  // Use the term of the request. A pre-vote has a later term than this member, and the candidate
  // would ignore a response with an older term.
  sendVoteResponse(core, request.from, request.type, request.term, false);
  if (request.type === MessageType.Vote) {
    core.electionElapsed = 0;
    core.vote = request.from;
  }
}
