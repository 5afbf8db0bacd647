import { EMPTY_BYTES, type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { isOneKey, isWithin } from '../../base/range-bounds.js';
import type { Caller } from '../../member/auth/caller.js';
import { demandedRevision } from '../../member/replay/outcomes/known-keys.js';
import { authChangeOf } from '../../member/replay/outcomes/log-survey.js';
import {
  type LoggedRequest,
  loggedRequestOf,
  operationOf,
} from '../../member/replay/outcomes/logged-request.js';
import { type Outcome, UNKNOWN } from '../../member/replay/outcomes/outcome.js';
import { LogContents } from '../../member/replay/state/log-contents.js';
import type { Replay } from '../../member/replay/state/replay.js';
import type { Compare, RequestOp, TxnRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import { forEachWrite, keysOf, writeOf } from '../../protocol/proto/requests/writes.js';
import type { EntryLog } from '../../storage/offline/merged-log.js';
import type { Losses } from './context/losses.js';
import { ClaimedRevisions } from './log-evidence/claimed-revisions.js';
import type { LostLeases } from './lost-leases.js';
import type { MissingWrites, StartingState } from './starting-state.js';

/** A mod revision that no key has. A condition that demands it fails. */
const NO_REVISION = -1;
const IF_FAILED = 'lacks the write of a transaction, if its condition failed';
const AFTER_LOSS = 'depends on a request that was applied to an incomplete state';

/** The auth revision of a cluster that has never had a user or a role. */
const FIRST_AUTH_REVISION = 1;

/** Whose permissions a write is applied with. */
interface Writer {
  readonly username: string;
  /** Whether the member may have refused the write because of users that the state lacks. */
  readonly mayLackPermission: boolean;
}

const ROOT: Writer = { username: 'root', mayLackPermission: false };

/** What a request may do to a single key, and how that key was before. */
interface Target {
  readonly revision: number;
  readonly wasDeleted: boolean;
  readonly mayPut: boolean;
}

/** For each key with a condition on its mod revision: that revision, or NO_REVISION if it fails. */
type Conditions = Map<KeyText, number>;

/** An outcome in which `succeeded` may be a guess. */
type Guessed = Outcome & { readonly isGuess?: boolean };

/**
 * Applies entries to a state that lacks earlier changes. Its revisions therefore differ from those
 * that clients saw, and every key that an entry may write is reported as doubtful.
 *
 * Kubernetes writes "if the key still has revision 52, then update it". After a loss no key has the
 * revision that its client names, so a plain replay would refuse all later updates. Instead, this
 * class uses a rule of thumb. The successful updates of a key name ever higher revisions, while an
 * update that failed names a revision that an earlier update has named too. So an update is taken
 * to have succeeded if it names a higher revision than any before it: of three updates that name
 * 52, 52 and 60, the first and the third are applied.
 */
export class InexactReplay {
  readonly #replay: Replay;
  readonly #losses: Losses;
  readonly #leases: LostLeases;
  readonly #mayBeAhead: boolean;
  /** The keys that the present request has changed, also through a range or a lease. */
  #changedKeys: KeyText[] = [];
  /**
   * For each key that this class has written: the highest mod revision, as clients saw it, that
   * such a write has replaced. A later condition must name a higher one to succeed.
   */
  readonly #superseded = new Map<KeyText, number>();
  /**
   * The conditions that have already succeeded among the entries of the starting state. Each can
   * succeed only once, so a later request with the same condition is taken to fail.
   */
  readonly #claimed = new ClaimedRevisions();
  /** Entries before this one needed no permission, because authentication was still off. */
  #authEnabledAt = 0;

  /** @param mayBeAhead whether the state may have rows of later entries than those that it gets */
  constructor(replay: Replay, losses: Losses, leases: LostLeases, mayBeAhead: boolean) {
    this.#leases = leases;
    this.#mayBeAhead = mayBeAhead;
    this.#replay = replay;
    this.#losses = losses;
    replay.store.setChangeListener(({ events }) => {
      if (!losses.hasLostChanges) return;
      for (const { key } of events) {
        losses.markDoubtful(key, AFTER_LOSS);
        this.#changedKeys.push(key);
      }
    });
  }

  /**
   * Applies an entry that follows the starting state.
   * @param user whose permissions count, in place of those of the request's sender
   */
  apply(entry: EntryFields, logged: LoggedRequest, user?: string): void {
    // A compaction is skipped. It names a revision as clients saw it, which means something else in
    // this state, and a salvage with lost changes compacts all history anyway.
    if (logged.kind === 'compaction') return;
    const sent = this.#sentBy(user, logged);
    const request = operationOf(sent);
    this.#leases.grantFor(sent);
    if (request && 'caller' in sent) this.#write([{ request }], this.#writerOf(sent.caller));
    else this.#applyUnchanged(entry, sent);
  }

  /** Applies a request that names no key. The revocation of a lease deletes some all the same. */
  #applyUnchanged(entry: EntryFields, logged: LoggedRequest): void {
    this.#replay.apply(entry, logged);
    this.#noteDeletions('caller' in logged ? this.#writerOf(logged.caller) : ROOT);
  }

  #writerOf({ username, authRevision }: Caller): Writer {
    const hadLostUsers = authRevision > Math.max(this.#replay.auth.revision, FIRST_AUTH_REVISION);
    return { username, mayLackPermission: hadLostUsers && username !== ROOT.username };
  }

  #sentBy(username: string | undefined, logged: LoggedRequest): LoggedRequest {
    if (username === undefined || !('caller' in logged)) return logged;
    return { ...logged, caller: { username, authRevision: this.#replay.auth.revision } };
  }

  /**
   * Repairs a database that claims to have the entries up to `index`, but has lost rows or skipped
   * entries. These entries are applied again, but only in part:
   * - Writes are made only to the keys that may lack them (`lacking`).
   * - Of each lease, the last grant or revocation is applied. If a gap in the log follows a grant,
   *   the lease may have ended there, so the database's leases decide.
   * - The database's users and leases are those after the entry `smallBucketsIndex`, which may be
   *   before `index`. All later changes of users and leases are applied.
   */
  async reapplyLacking(
    log: EntryLog,
    { lacking, outcomes, writes, unbrokenFrom }: MissingWrites,
    { index: to, smallBucketsIndex }: Pick<StartingState, 'index' | 'smallBucketsIndex'>,
  ): Promise<void> {
    const { orphans, store } = this.#replay;
    // A member that has skipped a deletion went on serving the key, so its removal must be reported.
    const mayHaveSkipped = this.#losses.has('entries');
    const served = mayHaveSkipped
      ? [...lacking.keys()].filter((key) => this.#replay.modRevisionOf(key) > 0)
      : [];
    this.#authEnabledAt = (await LogContents.of(log)).authEnabledAt;
    const firstMissingEntry = (key: KeyText): number =>
      lacking.get(key) ?? (writes.of(key).at(-1)?.index ?? 0) + 1;
    const hasLeases = !this.#losses.has('leases');
    const mayHaveEnded = (index: number, { kind }: LoggedRequest): boolean =>
      kind === 'leaseGrant' && hasLeases && index < unbrokenFrom && index <= smallBucketsIndex;
    await log.entries(
      (entry) => {
        if (!entry.isVerified) return undefined;
        const logged = loggedRequestOf(entry);
        const isLacking = lacksLeaseOrUserChange(entry.index, logged, writes, smallBucketsIndex);
        if (isLacking && !mayHaveEnded(entry.index, logged)) this.#applyUnchanged(entry, logged);
        const known = outcomes?.of(entry) ?? UNKNOWN;
        this.#leases.noteRevocation(logged);
        if (known.kind !== 'refused') this.#leases.grantFor(logged);
        const isBefore = (key: KeyText): boolean => firstMissingEntry(key) <= entry.index;
        this.applyTo(lacking, entry.index, logged, this.#withGuess(logged, known, isBefore));
        return this.#replay.backpressure();
      },
      { to },
    );
    // A key whose lease the log has revoked was deleted with that lease.
    for (const [key, { lease, revision }] of orphans) {
      const isRevoked = writes.leases.has(lease) && !store.hasLease(lease);
      if (isRevoked && this.#replay.modRevisionOf(key) === revision)
        this.#write([deletionOf(key)], ROOT);
    }
    for (const key of served) this.#losses.deletedKeys.delete(key);
  }

  /**
   * Adds a guess to the outcome of a conditional write, if the files do not tell which branch it
   * took.
   * @param isBefore whether the replay has a key as it was before this entry, so that the condition
   *   can be tested on it. If the replay has a later row of the key, only the log can tell
   */
  #withGuess(logged: LoggedRequest, known: Outcome, isBefore: (key: KeyText) => boolean): Guessed {
    if (known.kind === 'refused') return known;
    if (logged.kind !== 'txn') {
      this.#claimed.takeWrite(operationOf(logged));
      return known;
    }
    const { compare } = logged.request;
    const holds = (each: Compare): boolean => {
      const [key, wanted] = [keyText(each.key), demandedRevision(each) ?? 0];
      if (!isBefore(key)) return !this.#claimed.isClaimed(key, wanted);
      if (wanted === 0) return this.#replay.modRevisionOf(key) === 0;
      // The row that the condition names may be absent although it is older than the first loss: if
      // this update replaced it, a compaction has removed it.
      const isCompacted = wanted < this.#replay.store.compactRevision;
      return this.#holds(key, wanted, isCompacted ? 0 : this.#losses.exactRevision);
    };
    const canGuess = compare.every((each) => demandedRevision(each) !== undefined);
    const succeeded = known.succeeded ?? (canGuess ? compare.every(holds) : undefined);
    if (succeeded === true) this.#claimed.takeSuccess(logged.request);
    return { ...known, succeeded, isGuess: known.succeeded === undefined };
  }

  /**
   * Applies only those writes of a request that concern some keys.
   * @param keys the keys to write, each with the index of the first entry that may write it
   */
  applyTo(
    keys: ReadonlyMap<KeyText, number>,
    index: number,
    logged: LoggedRequest,
    { kind, succeeded, isGuess }: Guessed = UNKNOWN,
  ): void {
    if (!('caller' in logged) || kind === 'refused') return;
    const isWanted = (key: KeyText): boolean => (keys.get(key) ?? index + 1) <= index;
    const isBranchKnown = succeeded !== undefined && !isGuess;
    if (logged.kind === 'txn' && !isBranchKnown)
      this.#doubtOtherBranch(logged.request, succeeded, isWanted);
    const taken =
      logged.kind === 'txn' && succeeded !== undefined
        ? logged.request[succeeded ? 'success' : 'failure']
        : [{ request: operationOf(logged) }];
    const wanted = taken.flatMap((operation) => restricted(operation, keys, isWanted));
    // A request whose outcome is unknown may have been refused for lack of permission. So it is
    // applied in its sender's name, and the users and roles that the replay has now decide. Any
    // other request is applied as root, so that it cannot be refused.
    const mayBeRefused = kind === 'unknown' && index > this.#authEnabledAt;
    if (wanted.length > 0) this.#write(wanted, mayBeRefused ? this.#writerOf(logged.caller) : ROOT);
  }

  /** Marks the keys of the branch that is not applied, because the member may have taken it. */
  #doubtOtherBranch(
    { success, failure }: TxnRequest,
    succeeded: boolean | undefined,
    isWanted: (key: KeyText) => boolean,
  ): void {
    const [branch, reason] = succeeded === false ? [success, AFTER_LOSS] : [failure, IF_FAILED];
    for (const { request } of branch) {
      forEachWrite(request, (write) => {
        const key = keysOf(write).start;
        if (isWanted(key)) this.#losses.markDoubtful(key, reason);
      });
    }
  }

  /** Applies operations as one transaction, and marks the keys that they name as doubtful. */
  #write(operations: RequestOp[], writer: Writer): void {
    const targets = this.#targetsOf(operations);
    const conditions: Conditions = new Map();
    const request = this.#translated({ compare: [], success: operations, failure: [] }, conditions);
    this.#replay.write(request, writer.username);
    for (const [key, { revision, wasDeleted, mayPut }] of targets) {
      this.#losses.markDoubtful(key, AFTER_LOSS);
      const hasFailed = conditions.get(key) === NO_REVISION;
      const staysDeleted = wasDeleted && (hasFailed || !mayPut);
      if (staysDeleted) this.#losses.deletedKeys.add(key);
      // Deleting a key whose row is lost changes nothing here, but it did on the member.
      const deletesLostKey = revision === 0 && !mayPut && !hasFailed;
      if (deletesLostKey) this.#changedKeys.push(key);
      if (deletesLostKey || this.#replay.modRevisionOf(key) !== revision)
        this.#supersede(key, revision, conditions.get(key) ?? 0);
    }
    this.#noteDeletions(writer);
  }

  #targetsOf(operations: readonly RequestOp[]): Map<KeyText, Target> {
    const targets = new Map<KeyText, Target>();
    for (const { request } of operations) {
      forEachWrite(request, (write) => {
        const range = keysOf(write);
        if (!isOneKey(range)) return;
        const key = range.start;
        targets.set(key, {
          revision: this.#replay.modRevisionOf(key),
          wasDeleted: this.#losses.deletedKeys.has(key),
          mayPut: write.kind === 'put' || targets.get(key)?.mayPut === true,
        });
      });
    }
    return targets;
  }

  /** Notes that a write has replaced the row at `ownRevision`, which its condition called `named`. */
  #supersede(key: KeyText, ownRevision: number, named: number): void {
    // The revision of a row from a later entry would make all conditions before that entry fail.
    const replaced = this.#superseded.get(key) ?? (this.#mayBeAhead ? 0 : ownRevision);
    this.#superseded.set(key, Math.max(replaced, named));
  }

  /** Notes the keys that the last request has deleted, so that they are not reported as lost. */
  #noteDeletions({ mayLackPermission }: Writer): void {
    const changed = this.#changedKeys;
    this.#changedKeys = [];
    if (mayLackPermission) return;
    for (const key of changed) {
      if (this.#replay.modRevisionOf(key) === 0) this.#losses.deletedKeys.add(key);
    }
  }

  /**
   * Rewrites the conditions on mod revisions in a transaction, so that each holds on this state
   * exactly if `#holds` guesses that it held on the member.
   * @param named gets the result of each such condition
   */
  #translated({ compare, success, failure }: TxnRequest, named: Conditions): TxnRequest {
    const inner = (op: RequestOp): RequestOp =>
      op.request?.$case === 'requestTxn'
        ? { request: { $case: 'requestTxn', value: this.#translated(op.request.value, named) } }
        : op;
    return {
      compare: compare.map((each) => this.#condition(each, named)),
      success: success.map(inner),
      failure: failure.map(inner),
    };
  }

  #condition(compare: Compare, named: Conditions): Compare {
    const wanted = demandedRevision(compare);
    if (!wanted) return compare;
    const key = keyText(compare.key);
    const [own, holds] = [this.#replay.modRevisionOf(key), this.#holds(key, wanted)];
    if (holds || !named.has(key)) named.set(key, holds ? wanted : NO_REVISION);
    return { ...compare, targetUnion: { $case: 'modRevision', value: holds ? own : NO_REVISION } };
  }

  /**
   * Guesses whether a key had the mod revision `wanted` that a condition names. It had if the key
   * still has its original row with that revision. It is also taken to have had it if `wanted` is
   * higher than every revision known for the key, and lies after the first loss: the client has
   * then seen a write that is lost, or that has another revision here.
   * @param completeUpTo the last revision up to which the replay has all rows of the key
   */
  #holds(key: KeyText, wanted: number, completeUpTo = this.#losses.exactRevision): boolean {
    if (this.#claimed.isClaimed(key, wanted)) return false;
    const [own, superseded] = [this.#replay.modRevisionOf(key), this.#superseded.get(key)];
    const hasOriginalRow = superseded === undefined && wanted === own;
    const namesUnseenWrite = wanted > Math.max(superseded ?? own, completeUpTo);
    return hasOriginalRow || namesUnseenWrite;
  }
}

/** Whether an old entry changes a lease or a user in a way that the starting state may lack. */
function lacksLeaseOrUserChange(
  index: number,
  logged: LoggedRequest,
  writes: MissingWrites['writes'],
  smallBucketsIndex: number,
): boolean {
  const isNewerThanState = index > smallBucketsIndex;
  if (logged.kind === 'leaseGrant' || logged.kind === 'leaseRevoke') {
    const isLastOfLease = writes.leases.get(logged.request.ID)?.index === index;
    return isNewerThanState || isLastOfLease;
  }
  return isNewerThanState && 'caller' in logged && authChangeOf(logged) !== undefined;
}

/** Returns what an operation writes to the wanted ones of `keys`. */
function restricted(
  { request }: RequestOp,
  keys: ReadonlyMap<KeyText, number>,
  isWanted: (key: KeyText) => boolean,
): RequestOp[] {
  if (request?.$case === 'requestTxn') {
    // Nothing tells which branch this transaction took. Its condition may fail on the present
    // state although it held at the time, so a failure must write nothing.
    const success = request.value.success.flatMap((each) => restricted(each, keys, isWanted));
    return [{ request: { ...request, value: { ...request.value, success, failure: [] } } }];
  }
  const write = writeOf(request);
  if (write === undefined) return [];
  const range = keysOf(write);
  if (isOneKey(range)) return isWanted(range.start) ? [{ request }] : [];
  return [...keys.keys()].filter((key) => isWithin(key, range) && isWanted(key)).map(deletionOf);
}

function deletionOf(key: KeyText): RequestOp {
  const value = { key: keyBytes(key), rangeEnd: EMPTY_BYTES, prevKv: false };
  return { request: { $case: 'requestDeleteRange', value } };
}
