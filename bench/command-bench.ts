import type { ServerKind } from './options.js';
import type { BenchParts } from './parts.js';
import { type Figure, medianOf, plainFigure, type Target } from './results.js';
import { runTool } from './tool-process.js';

/** Number of processes of each program that are measured per run (see `--runs`). */
const PROCESSES_PER_RUN = 20;
/** Maximum ratio of our command's duration to the duration of an empty program. */
const START_TARGET: Target = { most: 1.35 };

/** Measures how long a whole process of `etcdctl get` takes, compared with `node -e 0`. */
export class CommandBench {
  readonly #parts: BenchParts;

  constructor(parts: BenchParts) {
    this.#parts = parts;
  }

  async run(): Promise<Figure[]> {
    const { options, attempt, create, end, tool } = this.#parts;
    const millis = new Map<ServerKind, number[]>(options.servers.map((kind) => [kind, []]));
    const empty: number[] = [];
    await attempt('etcdctl get', async () => {
      const server = await create('ours', 'command');
      await server.start();
      const get = [`--endpoints=127.0.0.1:${server.port}`, 'get', 'key'];
      for (let run = 0; run < options.runs * PROCESSES_PER_RUN; run++) {
        for (const [kind, list] of millis) {
          list.push((await runTool(tool(kind, 'etcdctl'), get)).seconds * 1000);
        }
        const node = { command: process.execPath, args: ['-e', '0'] };
        empty.push((await runTool(node, [])).seconds * 1000);
      }
      await end(server);
    });
    const title = 'etcdctl get, whole process';
    const description = { workload: 'command', title, unit: 'ms', target: undefined } as const;
    const figure = plainFigure(description, millis);
    const ours = millis.get('ours');
    if (ours === undefined) return [figure];
    // Compare the processes of one round, because the speed of a machine changes over time.
    const ratio = medianOf(empty.map((least, round) => (ours[round] as number) / least));
    // The target applies to the comparison with an empty program, not to the comparison with etcd.
    const start = plainFigure(
      { ...description, title: '  beside `node -e 0`', target: START_TARGET },
      new Map([['ours', empty]]),
    );
    return [figure, { ...start, ratio }];
  }
}
