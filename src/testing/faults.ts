import { parseGoDuration, quoteGo } from '../base/go-format.js';
import { ToolError } from '../base/tool-error.js';
import type { DroppedReply } from './dropped-reply.js';
import type { Majority } from './majority.js';
import type { ClockControl, Member } from './member.js';
import type { StateControl } from './test-state.js';

const NANOS_PER_MILLI = 1e6;

/** The cluster, as faults use it. */
export interface FaultTarget extends StateControl {
  readonly members: readonly Member[];
  readonly majority: Majority;
  readonly clock: ClockControl;
  readonly droppedReply: DroppedReply;
  /** @throws ToolError if the fault cannot act on this kind of member */
  requirePossible(fault: string, millis: number): void;
  member(name: string): Member;
  startMembers(members: readonly Member[]): Promise<void>;
  partition(one: string, other: string): void;
  isolate(member: string): void;
  heal(): void;
  recover(): Promise<void>;
  restore(): Promise<void>;
  /** Returns whether there were any. */
  expireLeases(): Promise<boolean>;
  expireTokens(): Promise<void>;
}

interface FaultCall {
  readonly cluster: FaultTarget;
  /** The members that were named, or else all. */
  readonly members: readonly Member[];
  /** The value of DURATION. */
  readonly millis: number;
  warn(text: string): void;
}

interface Fault {
  readonly parameters: readonly ('DURATION' | 'MEMBER' | '[MEMBER]')[];
  /** What happens, for the help and the reference. */
  readonly effect: string;
  make(call: FaultCall): unknown;
}

/** All faults, for the command, HTTP, JavaScript and the reference. */
const FAULTS = {
  compact: {
    parameters: [],
    effect: 'watches fall behind a compaction, and cannot resume',
    make: ({ cluster }) => cluster.compact(),
  },
  'expire-leases': {
    parameters: [],
    effect: 'all leases end, and their keys are deleted',
    async make({ cluster, warn }) {
      if (!(await cluster.expireLeases())) warn('there was no lease');
    },
  },
  'expire-tokens': {
    parameters: [],
    effect: 'all logins end',
    async make({ cluster, members, warn }) {
      await cluster.expireTokens();
      if (!members.some(({ requiresLogin }) => requiresLogin)) {
        warn('there was no login, because authentication is off');
      }
    },
  },
  disconnect: {
    parameters: ['[MEMBER]'],
    effect: 'client connections are closed; new ones work',
    make({ members }) {
      for (const { clients } of members) clients.close();
    },
  },
  blackhole: {
    parameters: ['[MEMBER]'],
    effect: 'open and new client connections are silent',
    make: ({ members }) => silence(members, 'all'),
  },
  'half-open': {
    parameters: ['[MEMBER]'],
    effect: 'open client connections are silent; new ones work',
    make: ({ members }) => silence(members, 'open'),
  },
  'drop-reply': {
    parameters: [],
    effect: 'the next write is applied, but its connection breaks',
    make({ cluster }) {
      cluster.droppedReply.isDue = true;
    },
  },
  restore: {
    parameters: [],
    effect: "the cluster restarts at the checkpoint's revision",
    make: ({ cluster }) => cluster.restore(),
  },
  kill: {
    parameters: ['[MEMBER]'],
    effect: 'the member ends as after SIGKILL',
    make: ({ members }) => Promise.all(members.map((member) => member.kill())),
  },
  stop: {
    parameters: ['[MEMBER]'],
    effect: 'the member ends as after SIGTERM',
    make: ({ members }) => stopInTurn(members),
  },
  restart: {
    parameters: ['[MEMBER]'],
    effect: 'the member stops if it runs, and starts with its data',
    async make({ cluster, members }) {
      cluster.majority.requireAfterStart(members);
      await stopInTurn(members);
      await cluster.startMembers(members);
    },
  },
  isolate: {
    parameters: ['MEMBER'],
    effect: 'the member reaches no other member; clients reach it',
    make({ cluster, members }) {
      if (cluster.members.length === 1) throw invalid('isolate needs a cluster of several members');
      for (const { name } of members) cluster.isolate(name);
    },
  },
  partition: {
    parameters: ['MEMBER', 'MEMBER'],
    effect: 'the two members do not reach each other',
    make({ cluster, members: [one, other] }) {
      if (!one || !other || one === other) throw invalid('partition needs two different members');
      cluster.partition(one.name, other.name);
    },
  },
  'slow-disk': {
    parameters: ['DURATION', '[MEMBER]'],
    effect: 'each write to the disk takes that much longer',
    make({ members, millis }) {
      for (const member of members) member.slowDisk(millis);
    },
  },
  clock: {
    parameters: ['DURATION'],
    effect: 'that much time passes for the members',
    make: ({ cluster, millis }) => cluster.clock.advance(millis),
  },
  heal: {
    parameters: [],
    effect: 'all network faults are cleared',
    make({ cluster }) {
      cluster.heal();
      return cluster.majority.settle();
    },
  },
  recover: {
    parameters: [],
    effect: 'all faults are cleared, and stopped members start',
    make: ({ cluster }) => cluster.recover(),
  },
  reset: {
    parameters: [],
    effect: 'keys, leases, users, roles and alarms are deleted',
    make: ({ cluster }) => cluster.reset(),
  },
  checkpoint: {
    parameters: [],
    effect: 'the data is remembered for rollback and restore',
    make: ({ cluster }) => cluster.checkpoint(),
  },
  rollback: {
    parameters: [],
    effect: 'new writes undo the changes since the checkpoint',
    make: ({ cluster }) => cluster.rollback(),
  },
} satisfies Record<string, Fault>;

export type FaultName = keyof typeof FAULTS;

export interface FaultResult {
  /** The names of the members that the words `leader` and `follower` have chosen. */
  readonly members: readonly string[];
  /** Set if the fault has found nothing to act on. */
  readonly warning?: string | undefined;
}

export interface FaultControl {
  /**
   * Makes a fault with the words of `etcdkit fault`, as in `fault('kill', 'leader')`. Resolves when
   * it has taken effect.
   * @throws Error if a word is invalid, if the fault needs a majority and there is none, or if it
   *   cannot act on a real etcd
   */
  fault(name: FaultName, ...args: readonly string[]): Promise<FaultResult>;
}

/** Returns the usage and the effect of each fault. */
export function faultRows(): [usage: string, effect: string][] {
  return Object.entries<Fault>(FAULTS).map(([name, { parameters, effect }]) => [
    [name, ...parameters].join(' '),
    effect,
  ]);
}

/** @throws ToolError unless there is such a fault, and it takes so many arguments */
export function requireFault(name: string, args: readonly string[]): asserts name is FaultName {
  if (!Object.hasOwn(FAULTS, name)) {
    throw invalid(`unknown fault ${quoteGo(name)}; there are: ${Object.keys(FAULTS).join(', ')}`);
  }
  const { parameters }: Fault = FAULTS[name as FaultName];
  const needed = parameters.filter((parameter) => parameter !== '[MEMBER]');
  if (args.length >= needed.length && args.length <= parameters.length) return;
  throw invalid(`${name} takes ${parameters.join(' ') || 'no arguments'}`);
}

/** See {@link FaultControl}. */
export async function makeFault(
  cluster: FaultTarget,
  name: string,
  args: readonly string[],
): Promise<FaultResult> {
  requireFault(name, args);
  const { parameters, make }: Fault = FAULTS[name];
  const named: Member[] = [];
  const chosen: string[] = [];
  let millis = 0;
  for (const [at, word] of args.entries()) {
    if (parameters[at] === 'DURATION') {
      millis = millisOf(word);
    } else if (word === 'leader' || word === 'follower') {
      const taken = [...args, ...chosen];
      const member =
        word === 'leader' ? await cluster.majority.leader() : await follower(cluster, taken);
      named.push(member);
      chosen.push(member.name);
    } else {
      named.push(cluster.member(word));
    }
  }
  cluster.requirePossible(name, millis);
  let warning: string | undefined;
  const warn = (text: string): void => {
    warning = text;
  };
  await make({ cluster, members: named.length > 0 ? named : cluster.members, millis, warn });
  return { members: chosen, warning };
}

/** Returns a member that follows the leader, and whose name is not among `taken`. */
async function follower({ majority }: FaultTarget, taken: readonly string[]): Promise<Member> {
  const leader = await majority.leader();
  const found = majority
    .around(leader)
    .find((each) => each !== leader && !taken.includes(each.name));
  if (found === undefined) throw new ToolError('failed', 'the cluster has no follower');
  return found;
}

function millisOf(text: string): number {
  try {
    const nanos = parseGoDuration(text);
    if (nanos >= 0) return nanos / NANOS_PER_MILLI;
  } catch {
    // The message below says more than the parser's.
  }
  throw invalid(`invalid duration ${quoteGo(String(text))}; write it like 200ms, 30s or 1h`);
}

/** The leader goes last, because it would otherwise wait for a stopping member to take over. */
async function stopInTurn(members: readonly Member[]): Promise<void> {
  for (const member of members.filter(({ isLeader }) => !isLeader)) await member.stop();
  for (const member of members) await member.stop();
}

function silence(members: readonly Member[], which: 'all' | 'open'): void {
  for (const { clients } of members) clients.silence(which);
}

function invalid(message: string): ToolError {
  return new ToolError('invalid-argument', message);
}
