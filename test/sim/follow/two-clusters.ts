import { silentLogger } from '../../../src/base/logger.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import { noTokens } from '../../../src/member/auth/no-tokens.js';
import { planCluster } from '../../../src/member/bootstrap/new-member.js';
import type { OpenedMember } from '../../../src/member/bootstrap/open-member.js';
import { Follower } from '../../../src/server/follow/follower.js';
import { authService } from '../../../src/server/services/auth-service.js';
import type { Callers } from '../../../src/server/services/callers.js';
import { maintenanceService } from '../../../src/server/services/maintenance-service.js';
import type { MvccChange } from '../../../src/storage/mvcc/types.js';
import { MEMBER_SETTINGS } from '../../support/in-memory-member.js';
import { Faults } from '../faults.js';
import {
  DIRECTORIES,
  type Extension,
  peerUrlOf,
  SimulatedMember,
  type SimulationContext,
} from '../member.js';
import { SimulatedNetwork } from '../network.js';
import { SimulatedPeerCalls } from '../peer-calls.js';
import type { Fault, Profile } from '../profile.js';
import type { Scheduler } from '../scheduler.js';
import type { Trace } from '../trace.js';
import { simulatedCaller } from './transport.js';

export interface TwoClustersOptions {
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly profile: Profile;
  readonly trace: Trace;
  readonly sourceMembers: number;
  readonly prefixes: readonly string[];
  /** Of the members that follow. A small limit makes them split their entries. */
  readonly maxRequestBytes: number;
  /** Called with each change that a member applies. */
  readonly onChange: (member: SimulatedMember, change: MvccChange) => void;
}

const NO_PASSWORDS = (): never => {
  throw new Error('the simulation uses no passwords');
};

/** A cluster of one member cannot repair these faults, and they may hit either cluster. */
const LOSSES: readonly Fault[] = ['damage', 'log-damage', 'rollback'];

/** The user as whom the members that follow call the source. */
export const FOLLOW_USER = 'follow';

/** A member whose machine can be lost. */
export class LosableMember extends SimulatedMember {
  #isLost = false;

  override start(): void {
    if (!this.#isLost) super.start();
  }

  lose(): void {
    this.#isLost = true;
    this.crash('keep');
  }

  comeBack(): void {
    this.#isLost = false;
    this.start();
  }
}

/** A source and a cluster that follows it, on one network with faults. */
export class TwoClusters {
  readonly network: SimulatedNetwork;
  readonly faults: Faults;
  /** The members at the addresses of the source. */
  source: readonly LosableMember[];
  readonly followers: readonly LosableMember[];
  readonly #options: TwoClustersOptions;

  constructor(options: TwoClustersOptions) {
    const { scheduler, random, profile, trace } = options;
    this.#options = options;
    this.network = new SimulatedNetwork(scheduler, random);
    this.source = this.newSource();
    this.followers = this.#cluster('f', 'f', profile.members, options.maxRequestBytes);
    const hasSingle = this.source.length === 1 || this.followers.length === 1;
    const faults = profile.faults.filter((fault) => !hasSingle || !LOSSES.includes(fault));
    this.faults = new Faults({
      profile: { ...profile, faults },
      random,
      scheduler,
      network: this.network,
      members: () => this.all,
      changeMembers: () => {},
      trace: (text) => trace.note(text),
    });
    this.network.onSent = (from, message) => this.faults.noteMessage('sent', from, message);
    this.network.onArrived = (to, message) => this.faults.noteMessage('arrived', to, message);
  }

  get all(): SimulatedMember[] {
    return [...this.source, ...this.followers];
  }

  /** Returns members with empty disks. The same token gives the same cluster id. */
  newSource(token = 's'): LosableMember[] {
    return this.#cluster('s', token, this.#options.sourceMembers, MEMBER_SETTINGS.maxRequestBytes);
  }

  #cluster(letter: string, token: string, size: number, maxRequestBytes: number): LosableMember[] {
    const { scheduler, random, profile, trace } = this.#options;
    const { heartbeatMillis, electionTicks, preVote, snapshotCount, snapshotCatchUpEntries } =
      profile;
    const members: LosableMember[] = [];
    const context: SimulationContext = {
      scheduler,
      network: this.network,
      random,
      settings: {
        ...MEMBER_SETTINGS,
        heartbeatMillis,
        electionTicks,
        preVote,
        snapshotCount,
        snapshotCatchUpEntries,
        maxRequestBytes,
        compactionBatchLimit: 10,
        applySliceMillis: 0,
      },
      watchProgressMillis: 300,
      fragmentLimitBytes: 200,
      turnMillis: 0,
      clockDrift: profile.clockDrift,
      trace: (text) => trace.note(text),
      loggerOf: () => silentLogger,
      onEnded: (member) => this.faults.startAgain(member),
      callsOf: (process) => new SimulatedPeerCalls(this.network, () => members, process),
      extensionOf: (member, opened, callers) => this.#extension(member, opened, callers),
    };
    const names = Array.from({ length: size }, (_, at) => `${letter}${at}`);
    const peerUrls = new Map(names.map((name) => [name, [peerUrlOf(name)]]));
    for (const name of names) {
      const advertisedPeerUrls = [peerUrlOf(name)];
      const initial = { name, peerUrls, advertisedPeerUrls, token, state: 'new' as const };
      members.push(new LosableMember(context, name, () => initial, planCluster(initial).memberId));
    }
    return members;
  }

  #extension(simulated: SimulatedMember, opened: OpenedMember, callers: Callers): Extension {
    const { member, watches } = opened;
    const { random, trace, prefixes, maxRequestBytes, onChange } = this.#options;
    const { process, id, disk } = simulated;
    if (process === undefined) throw new Error('the member does not run');
    member.store.setChangeListener((change) => {
      onChange(simulated, change);
      watches.notify(change);
    });
    const follower = this.followers.some((each) => each === simulated)
      ? new Follower({
          member,
          callers,
          caller: simulatedCaller({
            network: this.network,
            process,
            id,
            servers: () => this.source,
            user: FOLLOW_USER,
          }),
          endpoints: ['source'],
          prefixes: prefixes.map((prefix) => Buffer.from(prefix)),
          maxRequestBytes,
          fs: disk.fs,
          directory: DIRECTORIES.member,
          clock: process,
          random,
          logger: trace.loggerOf(process.name),
        })
      : undefined;
    const passwordHasher = { hash: NO_PASSWORDS, hashWithSalt: NO_PASSWORDS, verify: NO_PASSWORDS };
    const auth = { member, callers, tokens: noTokens, passwordHasher, bcryptCost: 4 };
    const methods = [
      ...maintenanceService(member, callers, silentLogger, undefined, follower),
      ...authService({ ...auth, clock: process, logger: silentLogger }),
    ];
    return { methods, follower };
  }
}
