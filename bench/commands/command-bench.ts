import { readFileSync } from 'node:fs';
import { type Figure, plainFigure, type Target } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProgram } from '../harness/server-process.js';
import { runTool } from '../harness/tool-process.js';

/** Number of processes of each program that are measured per run (see `--runs`). */
const PROCESSES_PER_RUN = 20;
/** Limits for the CPU time of a command, as a multiple of that of an empty program. */
const LIMITS: readonly { readonly words: readonly string[]; readonly target: Target }[] = [
  { words: ['get', 'key'], target: { most: 2.7 } },
  // This command has no shortcut past oclif.
  { words: ['member', 'list'], target: { most: 5 } },
];
const EMPTY_PROGRAM: ServerProgram = { command: process.execPath, args: ['-e', '0'] };
/** The unit of the times in /proc. */
const MILLIS_PER_TICK = 10;

/** Measures whole processes of etcdctl, compared with etcd's and with `node -e 0`. */
export class CommandBench {
  readonly #parts: BenchParts;

  constructor(parts: BenchParts) {
    this.#parts = parts;
  }

  async run(): Promise<Figure[]> {
    const { options, attempt, create, end, tool } = this.#parts;
    const millis = new Map<ServerKind, number[]>(options.servers.map((kind) => [kind, []]));
    const starts: Figure[] = [];
    const rounds = options.runs * PROCESSES_PER_RUN;
    await attempt('etcdctl get', async () => {
      const server = await create('ours', 'command');
      await server.start();
      const endpoints = `--endpoints=127.0.0.1:${server.port}`;
      for (let round = 0; round < rounds; round++) {
        for (const [kind, list] of millis) {
          list.push(
            (await runTool(tool(kind, 'etcdctl'), [endpoints, 'get', 'key'])).seconds * 1000,
          );
        }
      }
      if (millis.has('ours'))
        starts.push(...(await startFigures(tool('ours', 'etcdctl'), endpoints, rounds)));
      await end(server);
    });
    const title = 'etcdctl get, whole process';
    return [
      plainFigure({ workload: 'command', title, unit: 'ms', target: undefined }, millis),
      ...starts,
    ];
  }
}

async function startFigures(
  etcdctl: ServerProgram,
  endpoints: string,
  rounds: number,
): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const { words, target } of LIMITS) {
    const args = [endpoints, ...words];
    // The first process fills the compile cache.
    await cpuMillis(etcdctl, args);
    let [ours, empty] = [0, 0];
    // Alternate, because the speed of a machine changes over time.
    for (let round = 0; round < rounds; round++) {
      ours += await cpuMillis(etcdctl, args);
      empty += await cpuMillis(EMPTY_PROGRAM, []);
    }
    const title = `  CPU of ${words.join(' ')}, beside \`node -e 0\``;
    const values = new Map<ServerKind, number[]>([['ours', [ours / rounds]]]);
    figures.push({
      ...plainFigure({ workload: 'command', title, unit: 'ms', target }, values),
      ratio: ours / empty,
    });
  }
  return figures;
}

/** Runs a program and returns its CPU time. The value is coarse; only sums are exact. */
async function cpuMillis(program: ServerProgram, args: readonly string[]): Promise<number> {
  const before = ticksOfChildren();
  // With this variable every start of Node.js loads certificates, which would flatter the ratio.
  await runTool(program, args, { NODE_EXTRA_CA_CERTS: undefined });
  return (ticksOfChildren() - before) * MILLIS_PER_TICK;
}

/** Returns the user and system time of the child processes that have ended. */
function ticksOfChildren(): number {
  const stat = readFileSync('/proc/self/stat', 'latin1');
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(13, 15);
  return Number(user) + Number(system);
}
