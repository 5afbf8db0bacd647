import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { SHAPE_NAMES, type ShapeName } from '../data/shapes.js';
import { WORKLOAD_NAMES, type WorkloadName } from '../server/workloads.js';

export type ServerKind = 'ours' | 'etcd';

/** A command that passes one of these is cut off. */
export interface Limits {
  readonly cpuSeconds: number;
  readonly mebibytes: number;
}

export interface BenchOptions {
  readonly only: readonly WorkloadName[];
  readonly servers: readonly ServerKind[];
  /** Measured duration of one run of one workload. */
  readonly seconds: number;
  /** Number of runs; the result is their median. */
  readonly runs: number;
  /** Number of keys that are written first. The workloads then read and overwrite these keys. */
  readonly keys: number;
  /** Number of keys for the measurements of memory, restarts and snapshots. */
  readonly manyKeys: number;
  /** Where the data directories are created. */
  readonly directory: string;
  readonly etcd: string;
  /** Path of etcd's `tools/benchmark`; undefined if there is none. */
  readonly benchmark: string | undefined;
  /** Size of the values in the workload `large`. */
  readonly gigabytes: number;
  /** Size of the database in the workloads `everyday`, `included-files` and `open-page`. */
  readonly megabytes: number;
  /** Number of rounds of changes in the workload `apiserver`. */
  readonly rounds: number;
  /** Number of keys, and of uncompacted revisions, in the workload `footprint`. */
  readonly objects: number;
  /** A regular expression for the titles of the rows in the workloads that have such. */
  readonly rows: string;
  /** Megabytes of generated data. */
  readonly size: number;
  /** Undefined if each workload takes its own default. */
  readonly shapes: readonly ShapeName[] | undefined;
  /** Where generated data stays for the next run; undefined if it is removed. */
  readonly keptDirectory: string | undefined;
  readonly limits: Limits;
  /** Length of the workloads `ageing` and `open-page`. */
  readonly minutes: number;
  readonly warmUpMinutes: number;
  /** Whether the aged programs run without V8's compilers. */
  readonly isInterpreted: boolean;
  readonly jsonFile: string | undefined;
  /** Directory for the CPU profiles of our server; undefined disables profiling. */
  readonly profileDirectory: string | undefined;
  /** Whether a missed target makes the exit code 1. */
  readonly check: boolean;
}

export const USAGE = `npm run bench -- [options]

Measures this server and a real etcd side by side, with the same load, on the same disk.

  --only LIST      workloads: ${WORKLOAD_NAMES.join(',')}
                   Default: all but ageing, breadth, everyday, footprint, large, light-load,
                   list, open-page, questions, stalled-snapshot, steady; apiserver only with
                   Kubernetes in $ETCDKIT_KUBERNETES_BIN_DIR; go-client only with --benchmark
  --server WHICH   ours, etcd or both (default both; with --profile: ours)
  --seconds N      measured time of one run (default 4)
  --runs N         runs per workload and server, of which the median counts (default 3)
  --quick          1 run of 2 seconds, 10,000 keys, and 100,000 for memory, restart and files
  --keys N         keys loaded where --many-keys does not apply, a power of ten (default 100000)
  --many-keys N    keys loaded for memory, restart and files, a power of ten (default 1000000)
                   (a quarter of them for backup, offline and stored-state)
  --dir PATH       where the temporary data directories go (default ${tmpdir()})
  --etcd PATH      the real etcd, beside its etcdctl and etcdutl (default /usr/bin/etcd)
  --benchmark PATH the program tools/benchmark of etcd's sources, for go-client
  --gigabytes N    size of the values for large (default 2)
  --megabytes N    size of the database for included-files, for open-page, which needs chromium,
                   and for everyday, which needs zstd (default 200)
  --rounds N       rounds of changes for apiserver (default 15)
  --objects N      keys, and uncompacted revisions, for footprint (default 15000)
  --rows PATTERN   rows of breadth, footprint and questions, such as 'history|revert' (default: all)
  --size N         megabytes of data for breadth and questions (default 300)
  --shapes LIST    of ${SHAPE_NAMES.join(',')} (default: mixed for breadth, and
                   mixed,flat,large for questions)
  --keep DIR       keep that data in DIR, and use what an earlier run has left there
  --max-cpu N      CPU seconds after which breadth cuts a command off (default 20)
  --max-memory N   the same for its MiB of memory (default 3000)
  --minutes N      length of ageing, at least 4 (default 30), and of open-page, at most 10
  --warm-up N      minutes of the same load before that (default: as many as --minutes)
  --interpreted    age our programs without V8's compilers, whose code can hide a small leak
  --json FILE      write all results there, too
  --profile DIR    write a CPU profile of our server for each workload to DIR, and a summary
  --check          exit with 1 if a target is missed
  --help
`;

/**
 * Parses the command line; undefined means that help was requested.
 * @throws Error naming the wrong option
 */
export function parseOptions(args: readonly string[]): BenchOptions | undefined {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string' },
      server: { type: 'string' },
      seconds: { type: 'string' },
      runs: { type: 'string' },
      quick: { type: 'boolean', default: false },
      keys: { type: 'string' },
      'many-keys': { type: 'string' },
      dir: { type: 'string', default: tmpdir() },
      etcd: { type: 'string', default: '/usr/bin/etcd' },
      benchmark: { type: 'string' },
      gigabytes: { type: 'string', default: '2' },
      megabytes: { type: 'string', default: '200' },
      rounds: { type: 'string', default: '15' },
      objects: { type: 'string', default: '15000' },
      rows: { type: 'string', default: '' },
      size: { type: 'string', default: '300' },
      shapes: { type: 'string' },
      keep: { type: 'string' },
      'max-cpu': { type: 'string', default: '20' },
      'max-memory': { type: 'string', default: '3000' },
      'warm-up': { type: 'string' },
      interpreted: { type: 'boolean', default: false },
      minutes: { type: 'string', default: '30' },
      json: { type: 'string' },
      profile: { type: 'string' },
      check: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return undefined;
  const only = workloadsOf(values.only, values.benchmark !== undefined);
  return {
    only,
    servers: serversOf(values.server, values.profile !== undefined),
    seconds: positive('seconds', values.seconds ?? (values.quick ? '2' : '4')),
    runs: positive('runs', values.runs ?? (values.quick ? '1' : '3')),
    keys: powerOfTen('keys', values.keys ?? (values.quick ? '10000' : '100000')),
    manyKeys: powerOfTen('many-keys', values['many-keys'] ?? (values.quick ? '100000' : '1000000')),
    directory: values.dir,
    etcd: values.etcd,
    benchmark: values.benchmark,
    gigabytes: positive('gigabytes', values.gigabytes),
    megabytes: positive('megabytes', values.megabytes),
    rounds: positive('rounds', values.rounds),
    objects: positive('objects', values.objects),
    rows: values.rows,
    size: positive('size', values.size),
    shapes: values.shapes?.split(',').map(shapeOf),
    keptDirectory: values.keep,
    limits: {
      cpuSeconds: positive('max-cpu', values['max-cpu']),
      mebibytes: positive('max-memory', values['max-memory']),
    },
    warmUpMinutes: positive('warm-up', values['warm-up'] ?? values.minutes),
    isInterpreted: values.interpreted,
    minutes: positive('minutes', values.minutes),
    jsonFile: values.json,
    profileDirectory: values.profile,
    check: values.check,
  };
}

function workloadsOf(list: string | undefined, hasBenchmark: boolean): readonly WorkloadName[] {
  if (list === undefined) {
    const left: WorkloadName[] = [
      'ageing',
      'breadth',
      'everyday',
      'footprint',
      'large',
      'light-load',
      'list',
      'open-page',
      'questions',
      'stalled-snapshot',
      'steady',
    ];
    if (!process.env.ETCDKIT_KUBERNETES_BIN_DIR) left.push('apiserver');
    if (!hasBenchmark) left.push('go-client');
    return WORKLOAD_NAMES.filter((name) => !left.includes(name));
  }
  return list.split(',').map((name) => {
    const found = WORKLOAD_NAMES.find((known) => known === name);
    if (found === undefined) throw new Error(`no workload ${name}: ${WORKLOAD_NAMES.join(', ')}`);
    if (found === 'go-client' && !hasBenchmark) throw new Error('go-client needs --benchmark');
    return found;
  });
}

function shapeOf(name: string): ShapeName {
  const found = SHAPE_NAMES.find((known) => known === name);
  if (found === undefined) throw new Error(`no shape ${name}: ${SHAPE_NAMES.join(', ')}`);
  return found;
}

function serversOf(given: string | undefined, isProfiled: boolean): readonly ServerKind[] {
  // The summary covers the last seconds of a profile. Our server must be under load during those
  // seconds, so its runs cannot alternate with runs on etcd.
  const which = given ?? (isProfiled ? 'ours' : 'both');
  if (isProfiled && which !== 'ours') throw new Error('--profile needs --server ours');
  if (which === 'both') return ['ours', 'etcd'];
  if (which === 'ours' || which === 'etcd') return [which];
  throw new Error(`--server must be ours, etcd or both, not ${which}`);
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (!(value > 0)) throw new Error(`--${name} must be a positive number, not ${text}`);
  return value;
}

/**
 * Parses the number of keys. It must be a power of ten, because otherwise the writes may miss some
 * keys (see `STRIDE` in requests.ts).
 */
function powerOfTen(name: string, text: string): number {
  const value = positive(name, text);
  if (!/^10+$/.test(String(value))) throw new Error(`--${name} must be a power of ten`);
  return value;
}
