import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { binaryPath } from '../binary.js';
import { freePort } from '../loopback.js';
import { CHEAP_HASHES } from '../patience.js';
import { type RealMinor, realRelease } from '../real-programs.js';
import { GaveUp, until } from '../until.js';

export type AgedServer = 'etcd-3.4' | 'etcd-3.5' | 'etcd-3.6' | 'etcd-3.7' | 'etcdkit';

/**
 * - `whole`: one member whose log begins with entry 1
 * - `purged`: one member that has purged its first log files
 * - `wal-dir`: the same, with its log outside of the data directory
 * - `cluster`: three members. The first has received a snapshot and had entries overwritten
 * - `restored`: one member of etcd that was restored from a snapshot, since 3.5 to a higher revision
 * - `skipped`, `repeated`: one member of etcd that once skipped entries, or applied them twice
 */
export type AgedShape =
  'whole' | 'purged' | 'wal-dir' | 'cluster' | 'restored' | 'skipped' | 'repeated';

export interface AgedMember {
  readonly name: string;
  readonly dataDirectory: string;
  readonly walDirectory: string;
  readonly peerUrl: string;
}

export interface AgedCluster {
  readonly server: AgedServer;
  readonly shape: AgedShape;
  readonly members: readonly [AgedMember, ...AgedMember[]];
}

export interface RunningMember {
  readonly endpoint: string;
  /** Resolves when the member has a leader. Rejects with the member's log if it exits first. */
  untilServing(): Promise<void>;
  /** Default: SIGKILL. */
  stop(signal?: NodeJS.Signals): Promise<void>;
}

/** Returns the command that starts a server, or undefined if that release is not installed. */
function programOf(server: AgedServer): readonly [string, ...string[]] | undefined {
  if (server === 'etcdkit') return [process.execPath, binaryPath('etcd')];
  const release = realRelease(Number(server.at(-1)) as RealMinor);
  return release && [release.etcd];
}

/**
 * Starts a member with the server that made its directory, and does not wait for it. The members of
 * a cluster need the peer ports that they had, so only one test file may start them.
 */
export async function spawnAgedMember(
  { server, shape, members }: AgedCluster,
  { name, dataDirectory, walDirectory, peerUrl }: AgedMember = members[0],
  flags: readonly string[] = [],
): Promise<RunningMember> {
  const [command = '', ...leading] = programOf(server) ?? [];
  const endpoint = `127.0.0.1:${await freePort()}`;
  const isAlone = members.length === 1;
  const child = spawn(
    command,
    [
      ...leading,
      `--name=${name}`,
      `--data-dir=${dataDirectory}`,
      ...(shape === 'wal-dir' ? [`--wal-dir=${walDirectory}`] : []),
      `--listen-client-urls=http://${endpoint}`,
      `--advertise-client-urls=http://${endpoint}`,
      `--listen-peer-urls=${isAlone ? `http://127.0.0.1:${await freePort()}` : peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${members.map((each) => `${each.name}=${each.peerUrl}`).join()}`,
      ...(isAlone ? ['--heartbeat-interval=20', '--election-timeout=100'] : []),
      CHEAP_HASHES,
      '--max-wals=0',
      ...flags,
    ],
    { stdio: ['ignore', 'ignore', 'pipe'], env: { PATH: process.env.PATH ?? '' } },
  );
  let log = '';
  child.stderr.on('data', (chunk: Buffer) => {
    log = (log + chunk.toString()).slice(-4096);
  });
  let hasExited = false;
  const exited = new Promise<void>((resolve) => {
    child.once('close', () => {
      hasExited = true;
      resolve();
    });
  });
  return {
    endpoint,
    untilServing: () =>
      until(`${name} serves`, async () => {
        if (hasExited) throw new GaveUp(`${name} did not start: ${log}`);
        await sleep(40);
        const signal = AbortSignal.timeout(3_000);
        return (await (await fetch(`http://${endpoint}/health`, { signal })).text()).includes(
          '"true"',
        );
      }),
    stop: (signal = 'SIGKILL') => {
      if (!hasExited) child.kill(signal);
      return exited;
    },
  };
}

/** Like {@link spawnAgedMember}, and waits until the member serves. */
export async function startAgedMember(
  ...parameters: Parameters<typeof spawnAgedMember>
): Promise<RunningMember> {
  const member = await spawnAgedMember(...parameters);
  try {
    await member.untilServing();
  } catch (error) {
    await member.stop();
    throw error;
  }
  return member;
}
