import { readFile } from 'node:fs/promises';
import { Session } from 'node:inspector';
import type { Clock } from '../time/clock.js';

/** A function in a call tree. Line and column point to its parameter list and count from 0. */
export interface ProfiledFunction {
  readonly functionName: string;
  readonly url: string;
  readonly lineNumber: number;
  readonly columnNumber: number;
}

/** A CPU profile as V8 writes it. Times are in microseconds. */
export interface CpuProfile {
  readonly nodes: readonly {
    readonly id: number;
    readonly callFrame: ProfiledFunction;
    readonly children?: readonly number[];
  }[];
  /** For each sample, the id of the node that was running. */
  readonly samples?: readonly number[];
  /** For each sample, the time since the previous sample. */
  readonly timeDeltas?: readonly number[];
  readonly startTime: number;
  readonly endTime: number;
}

/** A function in a heap profile, with the size of its allocations that are still in use. */
export interface HeapNode {
  readonly callFrame: ProfiledFunction;
  readonly selfSize: number;
  readonly children: readonly HeapNode[];
}

/** Interval between the samples of a CPU profile, in microseconds. Go uses the same value. */
export const CPU_SAMPLE_MICROS = 10_000;
/** On average, one allocation is sampled per this many allocated bytes, as in Go. */
export const HEAP_SAMPLE_BYTES: number = 512 * 1024;

/** Thrown if a CPU profile is requested while another one is running. */
export class ProfilerBusyError extends Error {
  constructor() {
    super('cpu profiling already in use');
  }
}

/** Reads the source file at the URL of a function. Returns an empty string for Node's own files. */
export async function readSource(url: string): Promise<string> {
  return url.startsWith('file:') ? readFile(new URL(url), 'utf8') : '';
}

/** Profiles the main thread of this process. */
export class Profiler {
  readonly #session = new Session();
  readonly #clock: Pick<Clock, 'setTimer'>;
  /** The running CPU profile. Only one can run at a time. */
  #running: Promise<CpuProfile> | undefined;
  /** Ends the running CPU profile early. */
  #end: (() => void) | undefined;

  private constructor(clock: Pick<Clock, 'setTimer'>) {
    this.#clock = clock;
  }

  /** Starts sampling allocations. This is cheap, because only a few allocations are sampled. */
  static async start(clock: Pick<Clock, 'setTimer'>): Promise<Profiler> {
    const profiler = new Profiler(clock);
    profiler.#session.connect();
    await profiler.#call('HeapProfiler.startSampling', { samplingInterval: HEAP_SAMPLE_BYTES });
    return profiler;
  }

  /**
   * Records a CPU profile for `millis` milliseconds, or until the signal is aborted or the profiler
   * is closed.
   * @throws ProfilerBusyError
   */
  async cpuProfile(millis: number, signal: AbortSignal): Promise<CpuProfile> {
    if (this.#running !== undefined) throw new ProfilerBusyError();
    this.#running = this.#record(millis, signal);
    try {
      return await this.#running;
    } finally {
      this.#running = undefined;
    }
  }

  /**
   * Returns the root of a call tree that shows which functions allocated the memory still in use.
   * @param collectsGarbage whether to run a garbage collection first, which blocks the thread
   */
  async heapProfile(collectsGarbage: boolean): Promise<HeapNode> {
    if (collectsGarbage) await this.#call('HeapProfiler.collectGarbage');
    const { profile } = await this.#call<{ profile: { head: HeapNode } }>(
      'HeapProfiler.getSamplingProfile',
    );
    return profile.head;
  }

  /** Ends the running CPU profile early, keeping its samples, and then stops all sampling. */
  async close(): Promise<void> {
    this.#end?.();
    await this.#running?.catch(() => {});
    this.#session.disconnect();
  }

  async #record(millis: number, signal: AbortSignal): Promise<CpuProfile> {
    await this.#call('Profiler.enable');
    try {
      await this.#call('Profiler.setSamplingInterval', { interval: CPU_SAMPLE_MICROS });
      await this.#call('Profiler.start');
      await this.#wait(millis, signal);
      const { profile } = await this.#call<{ profile: CpuProfile }>('Profiler.stop');
      return profile;
    } finally {
      await this.#call('Profiler.disable');
    }
  }

  #wait(millis: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(millis, () => end());
      const end = (): void => {
        timer.cancel();
        signal.removeEventListener('abort', end);
        this.#end = undefined;
        resolve();
      };
      this.#end = end;
      signal.addEventListener('abort', end);
      if (signal.aborted) end();
    });
  }

  #call<Result = object>(method: string, parameters: object = {}): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#session.post(method, parameters, (error, result) => {
        if (error === null) resolve(result as Result);
        else reject(error);
      });
    });
  }
}
