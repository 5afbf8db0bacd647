import { appendFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { execa } from 'execa';
import { expect, onTestFinished } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import BackupList from '../../../src/commands/backup/list.js';
import BackupPrune from '../../../src/commands/backup/prune.js';
import BackupRestore from '../../../src/commands/backup/restore.js';
import BackupRun from '../../../src/commands/backup/run.js';
import BackupVerify from '../../../src/commands/backup/verify.js';
import ContextSet from '../../../src/commands/context/set.js';
import Cp from '../../../src/commands/cp.js';
import Del from '../../../src/commands/del.js';
import Diff from '../../../src/commands/diff.js';
import Doctor from '../../../src/commands/doctor.js';
import Get from '../../../src/commands/get.js';
import History from '../../../src/commands/history.js';
import Revert from '../../../src/commands/revert.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import Undelete from '../../../src/commands/undelete.js';
import { followBackups } from '../../../src/tools/backup/making/follow-backups.js';
import { OutcomeRecorder } from '../../../src/tools/backup/metrics/outcome-recorder.js';
import { memberSource } from '../../../src/tools/files/snapshots/snapshot-source.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { isRealSince, REAL_FILES_PROGRAM } from '../../support/real-programs.js';
import { type CommandOptions, type CommandResult, runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { type BackedUp, startBackedUp } from '../sources/support.js';

const COMMANDS = {
  doctor: Doctor,
  'backup list': BackupList,
  'backup prune': BackupPrune,
  'backup restore': BackupRestore,
  'backup run': BackupRun,
  'backup verify': BackupVerify,
  'context set': ContextSet,
  'snapshot restore': SnapshotRestore,
  cp: Cp,
  del: Del,
  diff: Diff,
  get: Get,
  history: History,
  revert: Revert,
  undelete: Undelete,
};

const GAP_OR_DOUBT = /are in no backup|cannot confirm that the later/;

export interface ListedAction {
  readonly command?: string;
  readonly changes: readonly { readonly key: string; readonly revision: number }[];
}

/** A cluster of one member that is lost and restored, its store, and the context `prod` for both. */
export class Site {
  readonly home: string;
  readonly store: string;
  /** The flag with the private keys. */
  readonly keyFlag: string;
  member!: BackedUp;
  /** The flags that restore a member under the first one's cluster id. */
  #sameMember = '';
  #recipient: string | undefined;
  #paths = 0;

  private constructor(home: string) {
    this.home = home;
    this.store = join(home, 'store');
    this.keyFlag = `--identity=${home}/keys`;
  }

  static async start(isEncrypted = false): Promise<Site> {
    const site = new Site(await tempDir());
    await writeFile(join(site.home, 'keys'), `${await generateX25519Identity()}\n`);
    if (isEncrypted) await site.changeKey();
    await site.#serve(site.newPath());
    onTestFinished(() => site.member.stop());
    const [{ name, peerURLs } = {}] = (await site.member.client.cluster.memberList()).members;
    site.#sameMember = `--name=${name} --initial-cluster=${name}=${peerURLs} --initial-advertise-peer-urls=${peerURLs}`;
    return site;
  }

  /** Runs a line without quotes. `STORE` stands for the store, with its keys. */
  run(line: string, options?: CommandOptions): Promise<CommandResult> {
    const text = line.replace(/^etcdkit /, '').replace('STORE', `${this.store} ${this.keyFlag}`);
    const [name = '', command] =
      Object.entries(COMMANDS).find(([each]) => text.startsWith(each)) ?? [];
    if (command === undefined) throw new Error(`unknown command: ${line}`);
    const connects = name === 'backup run' || !name.includes(' ');
    const limits = connects ? PATIENT_FLAGS : [];
    const argv = [...limits, ...text.slice(name.length).split(' ').filter(Boolean)];
    const environment = { XDG_CONFIG_HOME: this.home, XDG_STATE_HOME: this.home };
    return runCommand(command, argv, { program: 'etcdkit', environment, ...options });
  }

  async succeed(line: string): Promise<CommandResult> {
    const result = await this.run(line);
    expect(result.exitCode, `${line}\n${result.stdout}${result.stderr}`).toBe(0);
    return result;
  }

  /** Runs a read that may pass a gap or a join without proof. It exits with 7 only if it says so. */
  async readAcrossGaps(line: string): Promise<CommandResult> {
    const result = await this.run(line);
    const exitCode = GAP_OR_DOUBT.test(result.stderr) ? 7 : 0;
    expect(result.exitCode, `${line}\n${result.stderr}`).toBe(exitCode);
    return result;
  }

  async actions(flags = ''): Promise<ListedAction[]> {
    const { stdout } = await this.readAcrossGaps(
      `history --actions -w=jsonl --context=prod ${flags}`,
    );
    return jsonLines(stdout).filter(({ action }) => action);
  }

  async keys(): Promise<Record<string, string>> {
    const all = await this.member.client.list('/');
    return Object.fromEntries(all.map(({ key, value }) => [String(key), String(value)]));
  }

  async revision(): Promise<number> {
    return (await this.member.client.kv.range({ key: '/' })).header?.revision ?? 0;
  }

  /** From now on, backups are written with a new public key. */
  async changeKey(): Promise<void> {
    const identity = await generateX25519Identity();
    await appendFile(join(this.home, 'keys'), `${identity}\n`);
    this.#recipient = await identityToRecipient(identity);
  }

  get recipientFlag(): string {
    return this.#recipient ? `--recipient=${this.#recipient}` : '';
  }

  backUp(flags = ''): Promise<CommandResult> {
    return this.succeed(
      `backup run --to=${this.store} ${this.member.endpoints} ${this.recipientFlag} ${flags}`,
    );
  }

  /** Runs a continuous backup during `work`, and until its changes are stored. */
  async follow(work: () => Promise<unknown>): Promise<void> {
    const { client } = this.member;
    const stopped = new AbortController();
    let isFollowing = false;
    let stored = 0;
    const following = followBackups({
      client,
      store: await openStore(this.store),
      clock: nodeClock,
      keys: this.#recipient ? { recipients: [this.#recipient] } : undefined,
      compression: 'zstd',
      retention: undefined,
      environment: { XDG_STATE_HOME: this.home },
      connect: () => ({ source: () => memberSource(client, () => ({})), close() {} }),
      callOptions: () => ({}),
      intervalMillis: 20,
      metrics: new OutcomeRecorder('', (problem) => expect.fail(problem)),
      signal: stopped.signal,
      onEvent(event) {
        if (event.kind === 'following') isFollowing = true;
        if (event.kind === 'backup') stored = event.manifest.revision;
        if ('segment' in event) stored = event.segment.end.revision;
      },
    });
    try {
      await Promise.race([following, until('the follower runs', () => isFollowing)]);
      await work();
      const revision = await this.revision();
      await until('the changes are stored', () => stored >= revision);
    } finally {
      stopped.abort();
      await following;
    }
  }

  /** Replaces the cluster by a restore from the store, unless the command fails. */
  async restore(flags: string): Promise<CommandResult> {
    const directory = this.newPath();
    const result = await this.run(
      `backup restore STORE --data-dir=${directory} ${this.#sameMember} ${flags}`,
    );
    if (result.exitCode === 0) await this.replaceBy(directory);
    return result;
  }

  /** Replaces the cluster by a restore of a snapshot, with etcd's own tool if that is installed. */
  async restoreSnapshot(path: string, flags = ''): Promise<void> {
    const directory = this.newPath();
    const line = `snapshot restore ${path} --data-dir=${directory} ${this.#sameMember} ${flags}`;
    if (isRealSince(5)) await execa(REAL_FILES_PROGRAM, line.split(' ').filter(Boolean));
    else await this.succeed(line);
    await this.replaceBy(directory);
  }

  /** Starts the member on another data directory. Default: an empty one. */
  async replaceBy(directory = this.newPath(), flags: string[] = []): Promise<void> {
    await this.member.stop();
    await this.#serve(directory, flags);
  }

  /** Replaces the member by one that the caller has started. */
  async use(member: BackedUp): Promise<void> {
    await this.member.stop();
    this.member = member;
    await this.succeed(`context set prod ${member.endpoints}`);
  }

  newPath(): string {
    return join(this.home, `file-${this.#paths++}`);
  }

  async #serve(directory: string, flags: string[] = []): Promise<void> {
    this.member = await startBackedUp({
      storage: { directory },
      flags: ['--unsafe-no-fsync', ...flags],
    });
    await this.succeed(`context set prod ${this.member.endpoints} --backups=STORE`);
  }
}

export function jsonLines(text: string) {
  return text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
}
