import { randomBytes } from 'node:crypto';
import { CleanupStack } from '../base/cleanup-stack.js';
import { quoteGo } from '../base/go-format.js';
import { isErrno } from '../base/platform/errno.js';
import { nodeEnvironment } from '../base/platform/process/node-environment.js';
import { areTimersMocked } from '../base/platform/time/real-timers.js';
import { ToolError } from '../base/tool-error.js';
import type { Client } from '../client/client.js';
import { ActionQueue } from './action-queue.js';
import { ROOT } from './auth-state.js';
import type { Credentials } from './credentials.js';
import { DroppedReply } from './dropped-reply.js';
import { type FaultResult, type FaultTarget, makeFault } from './faults.js';
import { Majority } from './majority.js';
import { type ClockControl, type Member, type MemberSet, notRunning } from './member.js';
import { ownMembers } from './own/own-members.js';
import type { MembersContext, MembersRequest } from './provisions.js';
import type { Checkpoint } from './root-access.js';
import { ETCD_VARIABLE } from './settings.js';
import { TestState } from './test-state.js';

/** A failed start is retried, because another program may take a free port before it is bound. */
const MAX_ATTEMPTS = 3;
const PASSWORD_BYTES = 12;

export interface ClusterRequest extends MembersRequest {
  /** Writes the first data, before a login is required. */
  readonly seed?: ((client: Client) => Promise<void>) | undefined;
  /** Is told of flags without effect, and of refused users. Default: warnings of the process. */
  readonly onWarning?: ((text: string) => void) | undefined;
}

/** The servers behind `exec`, `startEtcd`, `startCluster` and `useEtcd`. */
export class Cluster implements FaultTarget {
  readonly members: readonly Member[];
  readonly clock: ClockControl;
  readonly droppedReply: DroppedReply;
  readonly majority: Majority;
  readonly tls: Credentials['tls'];
  login: Credentials['login'];
  readonly #set: MemberSet;
  readonly #state: TestState;
  /** The changes of the data, which must not overlap. */
  readonly #changes = new ActionQueue();
  readonly #cleanups: CleanupStack;
  #isStopped = false;

  private constructor(set: MemberSet, { cleanups, droppedReply }: MembersContext) {
    this.#set = set;
    this.#cleanups = cleanups;
    this.members = set.members;
    this.clock = set.clock;
    this.tls = set.tls;
    this.droppedReply = droppedReply;
    this.majority = new Majority(set);
    this.#state = new TestState(this.majority);
  }

  /** @throws Error if a setting is invalid or the start fails. Nothing is left running then. */
  static async start(request: ClusterRequest): Promise<Cluster> {
    if (areTimersMocked())
      throw new Error(
        'fake timers would stop the server; import etcdkit before mock.timers.enable()',
      );
    const { onWarning = (text) => process.emitWarning(`etcdkit: ${text}`) } = request;
    for (let attempt = 1; ; attempt++) {
      let cluster: Cluster | undefined;
      const context: MembersContext = {
        request,
        cleanups: new CleanupStack(),
        droppedReply: new DroppedReply(),
        requiresLogin: () => cluster?.login !== undefined && cluster.requiresLogin,
        onWarning,
      };
      try {
        cluster = new Cluster(await membersFor(context), context);
        await cluster.#startWithData(request);
        return cluster;
      } catch (error) {
        await (cluster?.stop() ?? context.cleanups.unwind());
        // A directory that is kept would remember the ports of the failed attempt.
        const mayRetry = cluster !== undefined && !cluster.#set.keepsData && attempt < MAX_ATTEMPTS;
        if (!mayRetry || !isErrno(error, 'EADDRINUSE')) throw error;
      }
    }
  }

  get endpoints(): readonly string[] {
    return this.members.map(({ endpoint }) => endpoint);
  }

  get leader(): Member | undefined {
    return this.members.find(({ isServing, isLeader }) => isServing && isLeader);
  }

  get requiresLogin(): boolean {
    return this.members.every(({ requiresLogin }) => requiresLogin);
  }

  /** Finds a member by its name or position. */
  member(member: string | number): Member {
    const found = this.members.find(({ name }, index) => name === member || index === member);
    if (found !== undefined) return found;
    const shown = /^[\w.-]+$/.test(String(member)) ? member : quoteGo(String(member));
    const names = this.members.map(({ name }) => name).join(', ');
    throw new ToolError('invalid-argument', `the cluster has no member ${shown}; it has ${names}`);
  }

  fault(name: string, ...args: readonly string[]): Promise<FaultResult> {
    return makeFault(this, name, args);
  }

  requirePossible(fault: string, millis: number): void {
    this.#set.requirePossible(fault, millis);
  }

  reset(): Promise<void> {
    return this.#changes.run(() => this.#state.reset());
  }

  checkpoint(maxCopiedBytes?: number): Promise<void> {
    return this.#changes.run(() => this.#state.checkpoint(maxCopiedBytes));
  }

  /** The checkpoint to which `rollback` goes back. It may be set to an earlier one. */
  get lastCheckpoint(): Checkpoint | undefined {
    return this.#state.lastCheckpoint;
  }

  set lastCheckpoint(checkpoint: Checkpoint | undefined) {
    this.#state.lastCheckpoint = checkpoint;
  }

  rollback(): Promise<void> {
    return this.#changes.run(() => this.#state.rollback());
  }

  compact(): Promise<void> {
    return this.#changes.run(() => this.#state.compact());
  }

  expireLeases(): Promise<boolean> {
    return this.#changes.run(() => this.#state.expireLeases());
  }

  expireTokens(): Promise<void> {
    return this.#changes.run(async () => {
      // A member that has yet to apply a login would give it a full lifetime.
      await this.majority.settle();
      await this.#set.expireTokens((work) => this.majority.atLeader(work));
    });
  }

  restore(): Promise<void> {
    return this.#changes.run(async () => {
      const rows = this.#state.rewind();
      this.majority.requireAfterStart(this.members);
      await Promise.all(this.members.map((member) => member.kill()));
      for (const member of this.members) await member.restoreRows(rows);
      await this.start();
    });
  }

  partition(one: string | number, other: string | number): void {
    const [first, second] = [this.member(one), this.member(other)];
    if (first !== second) this.#set.network.cut(first.name, second.name);
  }

  isolate(member: string | number): void {
    for (const { name } of this.members) this.partition(member, name);
  }

  heal(): void {
    this.#set.network.heal();
    this.droppedReply.isDue = false;
    for (const { clients } of this.members) clients.heal();
  }

  async recover(): Promise<void> {
    this.#endDelays();
    this.heal();
    await this.#changes.run(async () => {
      await this.startMembers(this.majority.remaining);
      await this.majority.settle();
    });
  }

  /** Starts all members that are not running. */
  start(): Promise<void> {
    return this.startMembers(this.members);
  }

  /** Starts members. If they are the whole cluster, its first election needs no timeout. */
  async startMembers(members: readonly Member[]): Promise<void> {
    if (this.#isStopped) throw notRunning();
    const isCold = !this.members.some(({ isUp }) => isUp);
    await Promise.all([...members.map((member) => member.start()), isCold && this.#set.elect()]);
  }

  stop(): Promise<void> {
    return this.#stop((member) => member.end());
  }

  /** Like `stop`, but waits neither for clients nor for another leader. */
  async stopAtOnce(): Promise<void> {
    // The directory of each member should have the last write.
    const { leader } = this;
    this.#endDelays();
    const isKept = leader !== undefined && this.#set.keepsData;
    await Promise.resolve(isKept && this.majority.whenApplied(leader, 'all')).finally(() =>
      this.#stop((member) => member.endAtOnce()),
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(end: (member: Member) => Promise<void>): Promise<void> {
    this.#isStopped = true;
    this.#endDelays();
    try {
      await Promise.all(this.members.map(end));
    } finally {
      await this.#changes.run(() => this.#cleanups.unwind());
    }
  }

  #endDelays(): void {
    this.#set.clock.stopAdvancing();
    for (const member of this.members) {
      member.slowDisk(0);
      // Their requests would arrive in the next test.
      member.clients.closeSilent();
    }
  }

  async #startWithData({ snapshot, seed, auth }: ClusterRequest): Promise<void> {
    if (snapshot !== undefined)
      for (const member of this.members) await member.restoreFile(snapshot);
    await this.start();
    if (seed !== undefined) {
      const client = await this.member(0).connect();
      await seed(client).finally(() => client.close());
    }
    if (!auth) return;
    const password = randomBytes(PASSWORD_BYTES).toString('hex');
    await this.#state.requireLogin(password);
    this.login = { user: ROOT, password };
  }
}

async function membersFor(context: MembersContext): Promise<MemberSet> {
  const { etcd = nodeEnvironment[ETCD_VARIABLE] ?? '' } = context.request;
  if (etcd === '') return ownMembers(context);
  const { realMembers } = await import('./real/real-members.js');
  return realMembers(etcd, context);
}
