import type { LocalMember } from '../../src/member/local-member.js';
import type { CrashMode } from '../support/simulated-file.js';
import type { SimulatedClient } from './client.js';
import type { Faults } from './faults.js';
import type { Invariants } from './invariants.js';
import type { SimulatedMember } from './member.js';
import type { SimulatedNetwork } from './network.js';
import type { Operation, OperationRecord } from './operations.js';
import type { Profile } from './profile.js';
import { NO_PROCESS } from './scheduler.js';
import { Violation } from './violation.js';

/** How long a script waits for what it sets no limit for, in ms. */
const PATIENT_MILLIS = 30_000;

export interface SceneParts {
  readonly profile: Profile;
  readonly network: SimulatedNetwork;
  readonly members: readonly SimulatedMember[];
  readonly clients: readonly SimulatedClient[];
  readonly faults: Faults;
  readonly invariants: Invariants;
  readonly trace: (text: string) => void;
  /** Describes all members. */
  readonly states: () => string;
}

/** A simulated cluster in the hands of a script. All times are virtual ms. */
export class Scene {
  readonly parts: SceneParts;
  #writes = 0;

  constructor(parts: SceneParts) {
    this.parts = parts;
  }

  get members(): readonly SimulatedMember[] {
    return this.parts.members;
  }

  get now(): number {
    return this.parts.network.scheduler.now;
  }

  /** The leader of the latest term, once it has applied an entry of that term. */
  get leader(): SimulatedMember | undefined {
    const leaders = this.members.filter(({ local }) => local?.lessor.isPrimary);
    return leaders.sort((one, other) => running(other).term - running(one).term)[0];
  }

  sleep(millis: number): Promise<void> {
    return this.parts.network.scheduler.sleep(millis);
  }

  /**
   * Returns the exact time that passes until a condition holds.
   * @throws Violation if that takes longer than `limitMillis`
   */
  async until(what: string, holds: () => boolean, limitMillis = PATIENT_MILLIS): Promise<number> {
    const start = this.now;
    if (await this.parts.network.scheduler.when(holds, limitMillis)) return this.now - start;
    throw new Violation(
      'liveness',
      `not within ${Math.round(limitMillis)} ms: ${what}\n${this.parts.states()}`,
    );
  }

  /** Calls `action` now and at intervals, until the returned function is called. */
  repeat(millis: number, action: () => void): () => void {
    let isOver = false;
    const fire = (): void => {
      if (isOver) return;
      action();
      this.parts.network.scheduler.schedule(millis, NO_PROCESS, fire);
    };
    fire();
    return () => {
      isOver = true;
    };
  }

  start(...members: SimulatedMember[]): void {
    for (const member of members) {
      member.isOff = false;
      member.start();
    }
  }

  /** Starts members, and returns the time until they all serve. */
  serve(...members: SimulatedMember[]): Promise<number> {
    this.start(...members);
    return this.until('the members serve', () => members.every(({ isServing }) => isServing));
  }

  /** Ends members, which stay down until the script starts them or ends. */
  switchOff(mode: CrashMode, ...members: SimulatedMember[]): void {
    for (const member of members) {
      member.isOff = true;
      member.crash(mode);
    }
  }

  /** Pauses all disks together. */
  async pauseDisks(millis: number, members = this.members): Promise<void> {
    for (const { disk } of members) disk.hang = 'all';
    await this.sleep(millis);
    for (const { disk } of members) disk.hang = undefined;
  }

  send(operation: Operation, member: SimulatedMember): Promise<OperationRecord> {
    const [client] = this.parts.clients;
    if (client === undefined) throw new Error('a script needs a client');
    return client.send(operation, member, PATIENT_MILLIS);
  }

  write(member: SimulatedMember): Promise<OperationRecord> {
    const value = `script.${this.#writes++}`.padEnd(this.parts.profile.valueBytes, '_');
    return this.send({ kind: 'put', key: 'k0', value, lease: 0n }, member);
  }

  /** Resolves at the moment at which the member applies the grant. */
  async grant(member: SimulatedMember, lease: bigint, ttlSeconds: number): Promise<void> {
    void this.send({ kind: 'grant', lease, ttlSeconds }, member);
    await this.until('a lease is granted', () => running(member).lessor.has(lease));
  }
}

export function running({ name, local }: SimulatedMember): LocalMember {
  if (local === undefined) throw new Error(`${name} does not run`);
  return local;
}
