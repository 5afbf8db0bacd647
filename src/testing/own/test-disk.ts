import { errnoError } from '../../base/platform/errno.js';
import type { FileHandle, Fs, OpenOptions } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { pause } from '../../base/platform/time/pause.js';

/** Methods that return their result at once. */
const WITHOUT_PROMISE: ReadonlySet<PropertyKey> = new Set(['readSync', 'removeAtExit']);
/** Methods that wait for the disk. The operating system serves all other methods from memory. */
const SYNCS: ReadonlySet<string> = new Set(['datasync', 'sync', 'syncDirectory']);
/** Methods that wait for the disk if the file was opened with `durableWrites`. */
const DURABLE_SYNCS: ReadonlySet<string> = new Set([...SYNCS, 'write']);

type Method = (...args: unknown[]) => unknown;

/**
 * The disk of a test server. It can be slowed down, and a killed server can no longer write to it.
 */
export class TestDisk {
  readonly #fs: Fs;
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #skipsSyncs: boolean;
  #syncMillis = 0;
  #mounted = new AbortController();
  /** Aborted to end the delays that are under way. */
  #delays = new AbortController();

  constructor(fs: Fs, clock: Pick<Clock, 'setTimer'>, skipsSyncs: boolean) {
    this.#skipsSyncs = skipsSyncs;
    this.#fs = fs;
    this.#clock = clock;
  }

  /** @param syncMillis how much longer each sync takes from now on */
  slowDown(syncMillis: number): void {
    if (!Number.isFinite(syncMillis) || syncMillis < 0) {
      throw new RangeError(`invalid delay: ${syncMillis}`);
    }
    this.#syncMillis = syncMillis;
    if (syncMillis === 0) this.#endDelays();
  }

  get isSlow(): boolean {
    return this.#syncMillis > 0;
  }

  /** Returns the file system for one run of the server. */
  mount(): Fs {
    this.#mounted = new AbortController();
    const { signal } = this.#mounted;
    return this.#guard(this.#fs, SYNCS, signal);
  }

  /**
   * Makes all operations of the mounted file system fail, except `close`. Syncs that are currently
   * being delayed fail too.
   */
  unmount(): void {
    this.#mounted.abort();
    this.#endDelays();
  }

  #endDelays(): void {
    this.#delays.abort();
    this.#delays = new AbortController();
  }

  /** Adds the delays and errors to the methods of a file system or of an open file. */
  #guard<Target extends Fs | FileHandle>(
    target: Target,
    syncs: ReadonlySet<string>,
    signal: AbortSignal,
  ): Target {
    const run = async (name: string, method: Method, args: unknown[]) => {
      if (syncs.has(name)) await this.#wait(signal);
      // `close` must still work after an unmount.
      if (signal.aborted && name !== 'close') throw errnoError('EIO', name, String(args[0]));
      if (this.#skipsSyncs && SYNCS.has(name)) return undefined;
      if (name !== 'open') return method.apply(target, args);
      const [path, options] = args as [string, OpenOptions];
      const file = await this.#fs.open(
        path,
        this.#skipsSyncs ? { ...options, durableWrites: false } : options,
      );
      return this.#guard(file, options.durableWrites ? DURABLE_SYNCS : SYNCS, signal);
    };
    return new Proxy(target, {
      get(_target, name) {
        const member: unknown = Reflect.get(target, name, target);
        if (typeof member !== 'function') return member;
        if (WITHOUT_PROMISE.has(name)) return member.bind(target);
        return (...args: unknown[]) => run(String(name), member as Method, args);
      },
    });
  }

  #wait(signal: AbortSignal): Promise<void> | undefined {
    if (this.#syncMillis === 0 || signal.aborted) return undefined;
    return pause(this.#syncMillis, { clock: this.#clock, signal: this.#delays.signal });
  }
}
