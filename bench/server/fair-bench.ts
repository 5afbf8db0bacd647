import { setTimeout as sleep } from 'node:timers/promises';
import { type Figure, plainFigure } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProcess } from '../harness/server-process.js';
import type { LoadResult, ProbeDelays } from '../load/job.js';
import { fillLoad, grantLoad, type Load, largePuts, manyCalls } from './workloads.js';

const MEBIBYTE = 2 ** 20;
const MEMORY_MEBIBYTES = 512;
/** Makes our server behave as in a container with that much memory. etcd does not look. */
const LIMITED_MEMORY = `--import=data:text/javascript,process.constrainedMemory=()=>${MEMORY_MEBIBYTES * MEBIBYTE}`;
const P99_MILLIS = 50;
const MAX_MILLIS = 250;
/** Interval at which the memory of the server is read. */
const SAMPLE_MILLIS = 50;
/** The modest client starts this much earlier, so that it sees the beginning of the flood. */
const HEAD_START_MILLIS = 300;
/** A flood lasts this many times `--seconds`, so that a 99th percentile rests on 1,000 answers. */
const LENGTH_FACTOR = 5;
const RANGE_KEYS = 10_000;

interface Flood {
  readonly title: string;
  readonly load: (keyCount: number, seconds: number) => Load;
}

const FLOODS: readonly Flood[] = [
  {
    title: 'floods writes (5,000 at once)',
    load: (keyCount, seconds) => ({
      ...manyCalls({ type: 'put', keyCount }, seconds),
      connections: 1,
      streams: 5000,
      extent: { seconds, warmUpSeconds: 0 },
    }),
  },
  { title: 'floods writes of 1 MB (10 at once)', load: (_keyCount, seconds) => largePuts(seconds) },
  {
    title: 'floods large ranges (100 at once)',
    load: (keyCount, seconds) => ({
      ...manyCalls({ type: 'range', keyCount, width: Math.min(keyCount, RANGE_KEYS) }, seconds),
      connections: 1,
      streams: 100,
      extent: { seconds, warmUpSeconds: 0 },
    }),
  },
  {
    title: 'opens 10,000 watches from the first revision',
    load: (keyCount, seconds) => ({
      ...hoard(keyCount, seconds),
      streams: 10,
      watchersPerStream: 1000,
    }),
  },
  {
    title: 'stops reading 100 watches and 300 large ranges',
    load: (keyCount, seconds) => ({
      ...hoard(keyCount, seconds),
      streams: 100,
      ranges: 300,
      reads: false,
    }),
  },
];

function hoard(keyCount: number, seconds: number) {
  const rangeKeys = Math.min(keyCount, RANGE_KEYS);
  const nothing = { streams: 0, watchersPerStream: 1, ranges: 0, reads: true };
  return { kind: 'hoard', keyCount, rangeKeys, seconds, ...nothing } as const;
}

const KINDS: readonly (readonly [keyof ProbeDelays, string])[] = [
  ['keepAlives', 'keep-alives'],
  ['txns', 'transactions'],
  ['events', 'watch events'],
];

/** What a modest client saw during one flood. */
interface Outcome {
  readonly probe: LoadResult;
  /** The highest anonymous memory of the server. */
  readonly peakBytes: number;
}

/** Measures how much one misbehaving client delays another. */
export class FairBench {
  readonly #parts: BenchParts;

  constructor(parts: BenchParts) {
    this.#parts = parts;
  }

  async run(): Promise<Figure[]> {
    const { options, attempt } = this.#parts;
    const figures: Figure[] = [];
    for (const flood of FLOODS) {
      const outcomes = new Map<ServerKind, Outcome[]>();
      for (const kind of options.servers) {
        const runs: Outcome[] = [];
        outcomes.set(kind, runs);
        for (let run = 0; run < options.runs; run++) {
          await attempt(`${kind}, another client ${flood.title}`, async () => {
            runs.push(await this.#measure(kind, flood));
          });
        }
      }
      figures.push(...figuresOf(flood, outcomes));
    }
    return figures;
  }

  /** Each run has a new server, because a flood leaves history and garbage behind. */
  async #measure(kind: ServerKind, flood: Flood): Promise<Outcome> {
    const { options, create, end, load, pause, progress } = this.#parts;
    const server = await create(kind, 'fair', [], [LIMITED_MEMORY]);
    try {
      await server.start();
      await load(server, fillLoad(options.keys));
      await load(server, { ...grantLoad(1), connections: 1, streams: 1 });
      await pause();
      const outcome = await this.#beside(server, flood);
      const { p99Millis, firstFailure = 'no error' } = outcome.probe;
      progress(
        `another client ${flood.title}: ${kind} ${p99Millis.toFixed(1)} ms, ${firstFailure}`,
      );
      return outcome;
    } finally {
      server.killNow();
      await end(server);
    }
  }

  async #beside(server: ServerProcess, flood: Flood): Promise<Outcome> {
    const { options, tryLoad } = this.#parts;
    const seconds = LENGTH_FACTOR * options.seconds;
    // The flooding client may be refused or cut off.
    const loads = Promise.all([
      tryLoad(server, { kind: 'probe', seconds: seconds + HEAD_START_MILLIS / 1000 }),
      sleep(HEAD_START_MILLIS).then(() => tryLoad(server, flood.load(options.keys, seconds))),
    ]);
    let peakBytes = 0;
    for (;;) {
      const results = await Promise.race([loads, sleep(SAMPLE_MILLIS)]);
      peakBytes = Math.max(peakBytes, server.memory().anonymous);
      if (results !== undefined) return { probe: results[0], peakBytes };
    }
  }
}

/** Percentiles are the median of the runs. Errors, longest delays and memory are the worst. */
function figuresOf(flood: Flood, outcomes: ReadonlyMap<ServerKind, readonly Outcome[]>): Figure[] {
  const figure = (
    title: string,
    unit: string,
    ceiling: number,
    read: (outcome: Outcome) => number,
    isWorst = true,
  ): Figure => {
    const samples = [...outcomes].map(([kind, runs]) => {
      const values = runs.map(read);
      return [kind, isWorst && values.length > 0 ? [Math.max(...values)] : values] as const;
    });
    const made = plainFigure(
      { workload: 'fair', title, unit, target: { ceiling } },
      new Map(samples),
    );
    return Number.isFinite(made.ratio) ? made : { ...made, ratio: undefined };
  };
  return [
    figure(`another client ${flood.title}`, 'errors', 0, ({ probe }) => probe.failed),
    ...KINDS.flatMap(([kind, name]) => {
      const delays = ({ probe }: Outcome) => probe.delays?.[kind];
      return [
        figure(`  ${name}, p99`, 'ms', P99_MILLIS, (of) => delays(of)?.p99Millis ?? 0, false),
        figure(`  ${name}, longest`, 'ms', MAX_MILLIS, (of) => delays(of)?.maxMillis ?? 0),
      ];
    }),
    figure('  anonymous memory', 'MiB', MEMORY_MEBIBYTES, (of) => of.peakBytes / MEBIBYTE),
  ];
}
