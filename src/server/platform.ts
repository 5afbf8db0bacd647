import { join } from 'node:path';
import type { Logger } from '../base/logger.js';
import type { Fs } from '../base/platform/files/fs.js';
import { MemoryFs } from '../base/platform/files/memory-fs.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { readBytes } from '../base/platform/files/whole-file.js';
import {
  acquireDirectoryLock,
  DirectoryLockedError,
} from '../base/platform/locks/directory-lock.js';
import { isFileLocked } from '../base/platform/locks/kernel-locks.js';
import { bcryptPasswordHasher } from '../base/platform/passwords/bcrypt-password-hasher.js';
import type { PasswordHasher } from '../base/platform/passwords/password-hasher.js';
import { type OnFullCollection, onFullCollection } from '../base/platform/process/collections.js';
import { descriptorLimit } from '../base/platform/process/descriptor-limit.js';
import { type HeapUse, heapUse } from '../base/platform/process/heap-use.js';
import { memoryLimit } from '../base/platform/process/memory-limit.js';
import { openMemoryLock } from '../base/platform/process/memory-lock.js';
import { workerProgram } from '../base/platform/process/worker-program.js';
import { nodeRandom } from '../base/platform/random/node-random.js';
import type { Random } from '../base/platform/random/random.js';
import type { Clock } from '../base/platform/time/clock.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { queueLimits } from '../base/queue-limits.js';
import type { LocalMember } from '../member/local-member.js';
import type { RpcMethod } from '../protocol/grpc/transport.js';
import type { Backend } from '../storage/backend/backend.js';
import type { LmdbBackendMetrics } from '../storage/backend/lmdb.js';
import { MemoryBackend, MemoryDisk } from '../storage/backend/memory.js';
import type { AdmitConnection, InterceptConnection } from './http/port-multiplexer.js';
import type { ConnectPeer } from './peers/peer-agent.js';

/** Interval between log lines about the progress of the database check, ms. */
const PROGRESS_MILLIS = 2000;

interface BackendRequest {
  /** The `snap` directory of the member. It must exist. */
  readonly directory: string;
  /** Maximum time between commits, ms. */
  readonly batchIntervalMillis: number;
  /** Number of operations after which the backend commits at the end of the event loop's turn. */
  readonly batchLimit: number;
  readonly unsafeNoFsync: boolean;
  /** Whether the database stays in memory instead of being swapped out. */
  readonly locksMemory: boolean;
  readonly metrics: LmdbBackendMetrics;
  readonly logger: Logger;
  readonly onFatal: (error: unknown) => void;
}

/** The places at which a test server makes its faults. `serve` has none. */
interface Interceptors {
  readonly connection: InterceptConnection;
  readonly methods: (methods: readonly RpcMethod[]) => readonly RpcMethod[];
  /** The clock by which tokens expire. */
  readonly tokenClock: Pick<Clock, 'monotonicMillis' | 'wallMillis'>;
  /** Called just before the member contacts its peers. An error ends the start. */
  readonly onMember: (member: LocalMember) => void;
}

/** The clock, disk and other resources of a server: the real ones, or replacements for tests. */
export interface ServerPlatform {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly random: Random;
  readonly passwordHasher: PasswordHasher;
  /** Reads a file whose path is given by a flag. It always comes from the real file system. */
  readonly readConfigFile: (path: string) => Promise<Buffer>;
  /** Returns the maximum number of file descriptors of this process; undefined: no limit. */
  readonly descriptorLimit: () => Promise<number | undefined>;
  /**
   * Returns the URL of a worker thread's program. If the result is undefined, the work is done on
   * the main thread.
   */
  readonly workerProgram: (path: string) => URL | undefined;
  readonly openBackend: (request: BackendRequest) => Promise<Backend>;
  /**
   * Locks the directory of a member for this process.
   * @returns a function that unlocks the directory
   * @throws DirectoryLockedError
   */
  readonly lockDirectory: (directory: string) => Promise<() => Promise<void>>;
  /** Connects to another member; default: `connect` of node:net. */
  readonly connectPeer?: ConnectPeer | undefined;
  /** Keeps some connections from all ports; see `private-ports.ts`. Default: all are served. */
  readonly admitConnection?: AdmitConnection | undefined;
  readonly interceptors?: Interceptors | undefined;
  /** If this is absent, the key index is never packed. */
  readonly onFullCollection?: OnFullCollection | undefined;
  /** If this is absent, only the quota limits the number of keys. */
  readonly heapUse?: (() => HeapUse) | undefined;
}

async function readConfigFile(path: string): Promise<Buffer> {
  return readBytes(nodeFs, path);
}

/** Logs the progress of the check of a large database. */
function checkProgress({ directory, logger }: BackendRequest) {
  let told = nodeClock.monotonicMillis();
  return (read: number, total: number): void => {
    const now = nodeClock.monotonicMillis();
    if (now - told < PROGRESS_MILLIS) return;
    told = now;
    const progress = `${Math.floor((100 * read) / total)}%`;
    logger.info('checking the database', { directory, bytes: total, progress });
  };
}

/** The real clock, disk and other resources of this machine. */
export const nodePlatform: ServerPlatform = {
  fs: nodeFs,
  clock: nodeClock,
  random: nodeRandom,
  passwordHasher: bcryptPasswordHasher,
  readConfigFile,
  descriptorLimit,
  workerProgram,
  onFullCollection,
  heapUse,
  async openBackend(request) {
    const { LmdbBackend } = await import('../storage/backend/lmdb.js');
    const onMapped = request.locksMemory ? await openMemoryLock() : undefined;
    return LmdbBackend.open({
      ...request,
      onMapped,
      maxBufferedBytes: queueLimits(memoryLimit()).commitBytes,
      // LMDB itself does not check pages, so a damaged page would crash the process.
      checkWholeFile: true,
      visitsAllRows: true,
      maintainsFile: true,
      onCheckProgress: checkProgress(request),
      clock: nodeClock,
      noSync: request.unsafeNoFsync,
    });
  },
  async lockDirectory(directory) {
    // Detect a running etcd by the lock on its database file, because etcd does not use etcdkit's
    // lock file.
    if (await isFileLocked(join(directory, 'snap', 'db'))) {
      throw new DirectoryLockedError(directory);
    }
    const lock = await acquireDirectoryLock(directory);
    return () => lock.release();
  },
};

/**
 * Returns a platform that keeps the server's files in the memory of this process. A server that
 * restarts on the same platform object still has its data.
 */
export function memoryPlatform(disk: MemoryDisk = new MemoryDisk()): ServerPlatform {
  return {
    fs: new MemoryFs(),
    clock: nodeClock,
    random: nodeRandom,
    passwordHasher: bcryptPasswordHasher,
    readConfigFile,
    descriptorLimit,
    onFullCollection,
    // A worker thread cannot access these files.
    workerProgram: () => undefined,
    openBackend: async ({ batchIntervalMillis, batchLimit }) =>
      new MemoryBackend({ disk, clock: nodeClock, batchIntervalMillis, batchLimit }),
    lockDirectory: async () => async () => {},
  };
}
