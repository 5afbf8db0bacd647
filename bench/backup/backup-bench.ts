import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Figure, Target } from '../figures/results.js';
import { toolFigures } from '../figures/tool-figures.js';
import { fillGigabyte } from '../harness/gigabyte.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';

const MEBIBYTE = 2 ** 20;
const TIME_TARGET: Target = { most: 1 };
const MEMORY_MEBIBYTES = 250;
const PASSPHRASE = 'bench';

/** One backup operation, as an etcdkit command and as the equivalent shell pipeline for etcd. */
interface Step {
  readonly title: string;
  /** Arguments of etcdkit. */
  readonly ours: (place: Place) => readonly string[];
  /** A shell command; `$0` is etcdctl, `$1` is etcdutl. Undefined if etcd has no equivalent. */
  readonly etcd: ((place: Place) => string) | undefined;
}

interface Place {
  readonly endpoint: string;
  /** The directory for backups. */
  readonly backups: string;
  /** Path of a file that contains the passphrase. */
  readonly passphraseFile: string;
  /** Path for a new directory, which is removed afterwards. */
  readonly scratch: string;
}

const OPENSSL = 'openssl enc -aes-256-cbc -pbkdf2 -pass file:';

const STEPS: readonly Step[] = [
  {
    title: 'backup, compressed and encrypted',
    ours: ({ endpoint, backups, passphraseFile }) => [
      ...['backup', 'run', `--endpoints=${endpoint}`, `--to=${backups}`],
      `--passphrase-file=${passphraseFile}`,
    ],
    etcd: ({ endpoint, backups, passphraseFile }) =>
      `"$0" --endpoints=${endpoint} snapshot save ${backups}/db >&2 && zstd -q -T0 <${backups}/db | ${OPENSSL}${passphraseFile} >${backups}/db.zst.enc && rm ${backups}/db`,
  },
  {
    title: 'restore of that backup',
    ours: ({ backups, passphraseFile, scratch }) => [
      ...['backup', 'restore', backups, `--data-dir=${scratch}`],
      `--passphrase-file=${passphraseFile}`,
    ],
    etcd: ({ backups, passphraseFile, scratch }) =>
      `${OPENSSL}${passphraseFile} -d <${backups}/db.zst.enc | zstd -qd >${backups}/db && "$1" snapshot restore ${backups}/db --data-dir=${scratch} >&2 && rm ${backups}/db`,
  },
  {
    title: 'check of that backup',
    ours: ({ backups, passphraseFile }) => [
      ...['backup', 'verify', backups, `--passphrase-file=${passphraseFile}`],
    ],
    etcd: undefined,
  },
];

/**
 * Measures the time and memory of encrypted backups, and compares them with the equivalent pipeline
 * of etcdctl, zstd and openssl for etcd. Each side backs up its own server.
 */
export class BackupBench {
  readonly #parts: BenchParts;

  constructor(parts: BenchParts) {
    this.#parts = parts;
  }

  async run(): Promise<Figure[]> {
    const { options, attempt } = this.#parts;
    const results = new Map(STEPS.map((step) => [step, new Map<ServerKind, ToolRun[]>()]));
    for (const kind of options.servers) {
      await attempt(`${kind}, backup`, () => this.#measure(kind, results));
    }
    return [...results].flatMap(([{ title }, runs]) =>
      toolFigures({ workload: 'backup', title, target: TIME_TARGET }, runs),
    );
  }

  async #measure(
    kind: ServerKind,
    results: ReadonlyMap<Step, Map<ServerKind, ToolRun[]>>,
  ): Promise<void> {
    const { options, directory, progress, create, end } = this.#parts;
    const server = await create(kind, 'backup');
    await server.start();
    await fillGigabyte(server.port, options.manyKeys);
    for (let run = 0; run < options.runs; run++) {
      const root = join(directory, `${kind}.backup`);
      const place: Place = {
        endpoint: `127.0.0.1:${server.port}`,
        backups: join(root, 'backups'),
        passphraseFile: join(root, 'passphrase'),
        scratch: join(root, 'restored'),
      };
      mkdirSync(place.backups, { recursive: true });
      writeFileSync(place.passphraseFile, PASSPHRASE);
      for (const [step, runs] of results) {
        const result = await this.#runStep(kind, step, place);
        if (result === undefined) continue;
        const mebibytes = Math.round(result.peak / MEBIBYTE);
        progress(`${step.title}: ${kind} ${result.seconds.toFixed(1)} s with ${mebibytes} MiB`);
        if (kind === 'ours' && mebibytes > MEMORY_MEBIBYTES) {
          progress(`${step.title}: ${mebibytes} MiB are more than ${MEMORY_MEBIBYTES}`);
        }
        runs.set(kind, [...(runs.get(kind) ?? []), result]);
      }
      rmSync(root, { recursive: true });
    }
    await end(server);
  }

  async #runStep(kind: ServerKind, step: Step, place: Place): Promise<ToolRun | undefined> {
    const { tool } = this.#parts;
    if (kind === 'ours') return runTool(tool(kind, 'etcdkit'), step.ours(place));
    if (step.etcd === undefined) return undefined;
    const shell = { command: 'bash', args: ['-e', '-o', 'pipefail', '-c'] };
    return runTool(shell, [
      step.etcd(place),
      tool(kind, 'etcdctl').command,
      tool(kind, 'etcdutl').command,
    ]);
  }
}
