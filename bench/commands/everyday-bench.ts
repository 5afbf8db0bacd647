import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { shellWord } from '../../src/base/shell-word.js';
import type { Figure } from '../figures/results.js';
import { toolFigures } from '../figures/tool-figures.js';
import { fillSettings, KEYS_PER_MEGABYTE } from '../harness/gigabyte.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { toolFunctions } from '../harness/shell.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';

/** From this size on, the start of a process no longer counts, and the second targets apply. */
const LARGE_MEGABYTES = 1000;
/** 250 MB. */
const MEMORY_MEBIBYTES = 238;

/** Both sides are shell commands that write to the empty directory `out`. */
interface Job {
  readonly title: string;
  readonly ours: string;
  readonly etcd: string;
  /** The highest ratio for a small database and for a large one. */
  readonly targets?: readonly [number, number];
  /** Whether the job holds all data in memory, so that it runs only on a small database. */
  readonly isInMemory?: boolean;
}

const SAVE_AND_PACK =
  'etcdctl snapshot save out/s && etcdutl snapshot status out/s && zstd -q -T0 out/s && sync out/s.zst';
const UNPACK_AND_RESTORE =
  'zstd -qd s.db.zst -o out/s && etcdutl snapshot restore out/s --data-dir out/d';

/** For a backup, its restore, and the restore of a plain `.zst`: half the time of etcd's tools. */
const BACKUP_TARGETS = [0.5, 0.5] as const;

const JOBS: readonly Job[] = [
  {
    title: 'backup run, zstd',
    ours: 'etcdkit backup run --to out',
    etcd: SAVE_AND_PACK,
    targets: BACKUP_TARGETS,
  },
  {
    title: 'backup run, gzip (etcd: zstd)',
    ours: 'etcdkit backup run --compression gzip --to out',
    etcd: SAVE_AND_PACK,
  },
  {
    title: 'backup restore, zstd',
    ours: 'etcdkit backup restore zstd --data-dir out/d',
    etcd: UNPACK_AND_RESTORE,
    targets: BACKUP_TARGETS,
  },
  {
    title: 'backup restore, gzip (etcd: zstd)',
    ours: 'etcdkit backup restore gzip --data-dir out/d',
    etcd: UNPACK_AND_RESTORE,
  },
  {
    title: 'snapshot restore of a .zst',
    ours: 'etcdkit snapshot restore s.db.zst --data-dir out/d',
    etcd: UNPACK_AND_RESTORE,
    targets: BACKUP_TARGETS,
  },
  {
    title: 'snapshot restore',
    ours: 'etcdkit snapshot restore s.db --data-dir out/d',
    etcd: 'etcdutl snapshot restore s.db --data-dir out/d',
    targets: [1.2, 1],
  },
  {
    title: 'snapshot status',
    ours: 'etcdkit snapshot status s.db',
    etcd: 'etcdutl snapshot status s.db',
    targets: [1.5, 1],
  },
  {
    title: 'snapshot save',
    ours: 'etcdkit snapshot save out/s',
    etcd: 'etcdctl snapshot save out/s',
    targets: [1, 1],
  },
  {
    title: 'get --prefix -w json',
    ours: 'etcdkit get / --prefix -w json --command-timeout 300s | cat',
    etcd: 'etcdctl get / --prefix -w json --command-timeout 300s | cat',
    targets: [0.7, 0.7],
    isInMemory: true,
  },
];

const PREPARATION =
  'etcdctl snapshot save s.db && zstd -q -T0 s.db && etcdkit backup run --to zstd && etcdkit backup run --compression gzip --to gzip';

/**
 * Measures the jobs of a backup script beside etcd's tools and `zstd`. Both sides work on the same
 * real etcd and the same files.
 */
export async function everydayFigures(parts: BenchParts): Promise<Figure[]> {
  const { options, attempt, progress } = parts;
  const isLarge = options.megabytes >= LARGE_MEGABYTES;
  const jobs = JOBS.filter(({ isInMemory }) => !(isLarge && isInMemory));
  const results = new Map(jobs.map((job) => [job, new Map<ServerKind, ToolRun[]>()]));
  await attempt('everyday', async () => {
    // Syncs would only slow down the filling: the jobs write nothing to the server.
    const server = await parts.create('etcd', 'everyday', ['--unsafe-no-fsync']);
    await server.start();
    await fillSettings(server.port, options.megabytes * KEYS_PER_MEGABYTE);
    const directory = join(parts.directory, 'everyday');
    const shell = shellIn(directory, server.port, parts);
    await shell(PREPARATION);
    for (let run = 0; run < options.runs; run++) {
      // Jobs with the same counterpart share its run.
      const done = new Map<string, ToolRun>();
      for (const [job, runs] of results) {
        for (const kind of run % 2 === 0 ? options.servers : options.servers.toReversed()) {
          const result = done.get(job[kind]) ?? (await shell(job[kind]));
          done.set(job[kind], result);
          progress(`${job.title}: ${kind} ${result.seconds.toFixed(2)} s`);
          runs.set(kind, [...(runs.get(kind) ?? []), result]);
        }
      }
    }
    await parts.end(server);
    rmSync(directory, { recursive: true });
  });
  return [...results].flatMap(([{ title, targets, isInMemory }, runs]) =>
    toolFigures(
      { workload: 'everyday', title, target: targets && { most: targets[isLarge ? 1 : 0] } },
      runs,
      isInMemory ? undefined : { ceiling: MEMORY_MEBIBYTES },
    ),
  );
}

/** Returns a function that runs a shell command, with an empty `out` and an idle disk. */
function shellIn(
  directory: string,
  port: number,
  parts: BenchParts,
): (command: string) => Promise<ToolRun> {
  const start = `${toolFunctions(parts)}\ncd ${shellWord(directory)}`;
  const environment = {
    ETCDCTL_ENDPOINTS: `127.0.0.1:${port}`,
    XDG_STATE_HOME: directory,
    TMPDIR: directory,
    // With this variable, Node.js parses certificates at each start.
    NODE_EXTRA_CA_CERTS: undefined,
  };
  return (command) => {
    rmSync(join(directory, 'out'), { recursive: true, force: true });
    mkdirSync(join(directory, 'out'), { recursive: true });
    execFileSync('sync', ['-f', directory]);
    const bash = { command: 'bash', args: ['-o', 'pipefail', '-c'] };
    return runTool(bash, [`${start}\n${command}`], environment);
  };
}
