import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import BackupVerify from '../../../src/commands/backup/verify.js';
import { readCatalog } from '../../../src/tools/backup/catalog.js';
import { ManifestError } from '../../../src/tools/backup/manifest.js';
import { parseKeepRules } from '../../../src/tools/backup/retention/policy.js';
import { backupOf, manifestFile } from '../../../src/tools/stores/file-names.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import type { BackupStore } from '../../../src/tools/stores/store.js';
import { binaryPath } from '../../support/binary.js';
import type { ClusterProcesses } from '../../support/cluster-processes.js';
import { finishLoad, testCluster, testLoad } from '../../support/cluster-test.js';
import { logLines } from '../../support/etcd-process.js';
import { runCommand } from '../../support/run-command.js';
import { hasS3Server, S3_KEYS, startS3Server } from '../../support/s3-server.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { expiredBackups } from '../../tools/backup/support.js';

/**
 * How long the test keeps killing leaders, in seconds. Set the variable to 300 for a thorough run.
 */
const SECONDS = 2;
/** Time between two backups, in seconds. */
const INTERVAL = SECONDS < 60 ? 2 : 5;
/**
 * Time between two kills, in seconds: long enough for the next leader to make up for a missed
 * backup.
 */
const KILL_INTERVAL = SECONDS < 60 ? 2 : 10;
/** In a thorough run, each backup must begin before the next backup is due. */
const MAX_DELAY_MILLIS = SECONDS < 60 ? 15_000 : INTERVAL * 1000;
const SCHEDULE = `*/${INTERVAL} * * * * *`;
const KEEP = '1min:3';
const POLL_MILLIS = 200;

/** Remembers the time of every backup seen in a store, since retention later deletes most. */
class SeenBackups {
  readonly location: string;
  readonly store: BackupStore;
  readonly #names = new Set<string>();

  private constructor(location: string, store: BackupStore) {
    this.location = location;
    this.store = store;
  }

  static async at(location: string): Promise<SeenBackups> {
    return new SeenBackups(location, await openStore(location));
  }

  async look(): Promise<void> {
    for (const { name } of await this.store.list()) {
      const backup = backupOf(name);
      if (backup !== undefined && name === manifestFile(backup)) this.#names.add(backup);
    }
  }

  get times(): readonly number[] {
    return [...this.#names]
      .sort()
      .map((name) => Date.parse(name.replace(/(T\d\d)-(\d\d)-/, '$1:$2:')));
  }

  /** Returns the delay in milliseconds from each scheduled time to the start of the next backup. */
  delays(from: number, to: number): number[] {
    const step = INTERVAL * 1000;
    const delays: number[] = [];
    for (let due = Math.ceil(from / step) * step; due <= to; due += step) {
      const time = this.times.find((at) => at >= due);
      delays.push((time ?? Number.POSITIVE_INFINITY) - due);
    }
    return delays;
  }
}

/** Returns what the members logged about backups and elections, in chronological order. */
function historyOf({ members }: ClusterProcesses): string {
  const events = members.flatMap(({ name, log }) =>
    logLines(log)
      .filter(
        ({ caller, msg }) =>
          /leader-backups/.test(String(caller)) || / became leader /.test(String(msg)),
      )
      .map(({ ts, msg, place, error }) => [ts, name, msg, place, error].join(' ').trim()),
  );
  return events.sort().join('\n');
}

it.skipIf(!hasS3Server)(
  `loses no scheduled backup in ${SECONDS} s while leaders are killed`,
  async () => {
    for (const [name, value] of Object.entries(S3_KEYS)) vi.stubEnv(name, value);
    const server = await startS3Server();
    onTestFinished(() => server.stop());
    const directory = join(await tempDir(), 'backups');
    const bucket = server.location(`cluster-${Date.now()}`);
    // The members back themselves up to the bucket, and a separate command makes backups in the
    // directory.
    const cluster = await testCluster({
      kinds: 'ooo',
      flags: [`--backup-to=${bucket}`, `--backup-schedule=${SCHEDULE}`, `--backup-keep=${KEEP}`],
      environment: S3_KEYS,
    });
    const endpoints = `--endpoints=${cluster.endpoints.join()}`;
    const program = [binaryPath('etcdkit'), endpoints, '--command-timeout=1s', 'backup', 'run'];
    const flags = [`--to=${directory}`, `--schedule=${SCHEDULE}`, `--keep=${KEEP}`];
    const command = spawn(process.execPath, [...program, ...flags], { stdio: 'ignore' });
    const exit = once(command, 'exit');
    onTestFinished(() => void command.kill('SIGKILL'));
    const load = testLoad(cluster, 1);
    const seen = await Promise.all([bucket, directory].map(SeenBackups.at));
    const look = async () => {
      await Promise.all(seen.map((backups) => backups.look()));
    };
    const untilBackedUpSince = (time: number) =>
      until('both stores have a new backup', async () => {
        await look();
        return seen.every(({ times }) => (times.at(-1) ?? 0) >= time);
      });
    await untilBackedUpSince(1);

    const started = Date.now();
    const end = started + SECONDS * 1000;
    const watching = (async () => {
      for (; Date.now() < end; await sleep(POLL_MILLIS)) await look();
    })();
    let kills = 0;
    while (Date.now() < end) {
      const leader = await cluster.leader();
      await leader.end('SIGKILL');
      kills++;
      const next = Date.now() + KILL_INTERVAL * 1000;
      await cluster.untilLed(cluster.running, leader);
      leader.start();
      await leader.untilServing();
      await sleep(Math.max(0, next - Date.now()));
    }
    await watching;
    const ended = Date.now();
    await untilBackedUpSince(ended);
    command.kill('SIGTERM');
    const summary = await finishLoad(cluster, load);
    // Until it has ended, the command may still remove backups.
    await exit;
    await cluster.stop();

    for (const backups of seen) {
      const { store, times } = backups;
      const delay = Math.max(...backups.delays(started, end));
      const catalog = await readCatalog(store);
      expect(catalog.filter(({ manifest }) => manifest instanceof ManifestError)).toEqual([]);
      expect(expiredBackups(catalog, parseKeepRules(KEEP) ?? []).length).toBeLessThanOrEqual(1);
      const drill = await runCommand(BackupVerify, [
        backups.location,
        '--all',
        '--drill',
        '-w=json',
      ]);
      expect(drill).toMatchObject({ stderr: '', exitCode: 0 });
      console.info(
        `${store.locate('')}: ${times.length} backups, ${catalog.length} left, at most ${delay} ms late`,
      );
      expect(delay, historyOf(cluster)).toBeLessThan(MAX_DELAY_MILLIS);
    }
    console.info(`${kills} leaders killed; ${summary}`);
  },
);
