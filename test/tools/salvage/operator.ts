import assert from 'node:assert/strict';
import { rename } from 'node:fs/promises';
import { CleanupStack } from '../../../src/base/cleanup-stack.js';
import Doctor from '../../../src/commands/doctor.js';
import MemberAdd from '../../../src/commands/member/add.js';
import MemberRemove from '../../../src/commands/member/remove.js';
import { startEtcd } from '../../../src/testing.js';
import type { Step, Verdict } from '../../../src/tools/doctor/verdict.js';
import { type Aged, spawnAgedMember } from '../../support/aged/aged-directory.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';
import { until } from '../../support/until.js';

/** Members refuse a change of the cluster until they have been connected for five seconds. */
const CLUSTER_FLAGS = ['--strict-reconfig-check=false'];
/** The doctor waits this long for the member that is down. */
const DOCTOR_TIMEOUTS = ['--dial-timeout=10s', '--command-timeout=10s'];
/** The doctor says this if it has seen the files of one member, and nothing of the others. */
const START_PEERS = /^The next steps need quorum.* First start m1 and m2, unless running$/;

/** Does what the doctor says. No path of the tests needs quoting, so a command is split at spaces. */
export class Operator {
  /** Whether a member has exited instead of repairing itself. */
  hasNeededFallback = false;
  readonly #aged: Aged;
  readonly #cleanups = new CleanupStack();
  #peers: readonly string[] = [];

  constructor(aged: Aged) {
    this.#aged = aged;
  }

  /** The arguments that name the first member's files. */
  get place(): readonly string[] {
    const { shape, members } = this.#aged;
    const { dataDirectory, walDirectory } = members[0];
    return [dataDirectory, ...(shape === 'wal-dir' ? [`--wal-dir=${walDirectory}`] : [])];
  }

  async diagnose(words: readonly string[] = this.place): Promise<readonly Verdict[]> {
    const { stdout, stderr, exitCode } = await runCommand(Doctor, [...words, '-w=json']);
    assert.notEqual(stdout, '', stderr);
    const { verdicts } = JSON.parse(stdout);
    assert.equal(exitCode, verdicts.length === 0 ? 0 : 1);
    return verdicts;
  }

  /** Starts the other members of a cluster. */
  async startPeers(): Promise<void> {
    const [, ...others] = this.#aged.members;
    const peers = [];
    for (const other of others) {
      const peer = await spawnAgedMember(this.#aged, other, CLUSTER_FLAGS);
      this.#cleanups.add(() => peer.stop());
      peers.push(peer);
    }
    for (const peer of peers) await peer.untilServing();
    this.#peers = peers.map(({ endpoint }) => endpoint);
  }

  /** Starts the first member with its own server, and returns its endpoint. */
  async start(flags: readonly string[] = []): Promise<string> {
    const { server, shape, members } = this.#aged;
    const flag = (name: string) => flags.find((each) => each.startsWith(`${name}=`))?.split('=')[1];
    const dataDirectory = flag('--data-dir') ?? members[0].dataDirectory;
    const usual = shape === 'wal-dir' ? members[0].walDirectory : undefined;
    const walDirectory = flags.length === 0 ? usual : flag('--wal-dir');
    if (server === 'etcdkit' && shape !== 'cluster') {
      const named = flags.filter((each) => !/^--(listen-|advertise-|data-dir)/.test(each));
      const log = walDirectory === undefined ? [] : [`--wal-dir=${walDirectory}`];
      const own = flags.length === 0 ? log : named.filter((each) => !each.includes('-peer-urls'));
      const etcd = await startEtcd({ storage: { directory: dataDirectory }, flags: own });
      this.#cleanups.add(() => etcd.stop());
      return etcd.endpoint;
    }
    // The ports of the member's former life may be taken, except for a cluster's peer ports.
    const taken = shape === 'cluster' ? /^--\w+-client-urls/ : /^--\w+-(client|peer)-urls/;
    const kept = flags.filter((each) => !taken.test(each));
    const cluster = {
      ...this.#aged,
      shape: walDirectory === undefined && usual ? 'purged' : shape,
    };
    const member = await spawnAgedMember(cluster, members[0], kept);
    this.#cleanups.add(() => member.stop());
    await member.untilServing();
    return member.endpoint;
  }

  /** Takes steps up to the one that starts the member, and returns its endpoint. */
  async follow(steps: readonly Step[]): Promise<string> {
    for (const { text, command } of steps) {
      if (START_PEERS.test(text)) {
        assert.notEqual(this.#peers.length, 0, 'the caller starts the other members');
        continue;
      }
      if (/^Start \S+ again.* only if it exits instead$/.test(text)) {
        const endpoint = await this.#startUnlessItExits();
        if (endpoint !== undefined) return endpoint;
        continue;
      }
      const [program, ...words] = command?.split(' ') ?? [];
      const [name, action, ...rest] = words;
      if (program === 'etcd') return this.start(words);
      if (name === 'serve') return this.start(words.slice(1));
      if (program === 'mv') await rename(name ?? '', action ?? '');
      else if (name === 'doctor') {
        const verdicts = await this.diagnose(this.#connected(words.slice(1), DOCTOR_TIMEOUTS));
        const steps = verdicts.find(({ id }) => id === 'data-damaged')?.next ?? [];
        assert(!steps.some((step) => step.command?.includes(' doctor ')), JSON.stringify(verdicts));
        assert(!steps.some((step) => START_PEERS.test(step.text)), JSON.stringify(verdicts));
        return this.follow(steps);
      } else if (name === 'member') await this.#changeMembers(action, rest);
      // The caller has run `salvage` already.
      else assert.equal(name, 'salvage', `unexpected step: ${text}: ${command}`);
    }
    throw new Error(`no step starts the member: ${JSON.stringify(steps)}`);
  }

  stop(): Promise<void> {
    return this.#cleanups.unwind();
  }

  async #startUnlessItExits(): Promise<string | undefined> {
    try {
      return await this.start();
    } catch (error) {
      if (!String(error).includes('did not start')) throw error;
      this.hasNeededFallback = true;
      return undefined;
    }
  }

  async #changeMembers(action: string | undefined, words: readonly string[]): Promise<void> {
    const command = action === 'add' ? MemberAdd : MemberRemove;
    const { exitCode, stderr } = await runCommand(command, this.#connected(words));
    assert.equal(exitCode, 0, stderr);
    if (action !== 'add') return;
    const [, ...others] = this.#aged.members;
    await until('all members know the new one', async () => {
      const lists = others.map(async ({ peerUrl }) => (await fetch(`${peerUrl}/members`)).json());
      return (await Promise.all(lists)).every((list) => (list as unknown[]).length === 3);
    });
  }

  /** The peers have got new client ports, and want a login. */
  #connected(words: readonly string[], timeouts = PATIENT_FLAGS): string[] {
    const { name, password } = this.#aged.root;
    assert(words.some((word) => word.startsWith('--endpoints=')));
    const kept = words.filter((word) => !word.startsWith('--endpoints='));
    return [
      ...kept,
      `--endpoints=${this.#peers.join()}`,
      `--user=${name}:${password}`,
      ...timeouts,
    ];
  }
}
