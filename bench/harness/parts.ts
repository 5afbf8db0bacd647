import type { LoadResult } from '../load/job.js';
import type { Load } from '../server/workloads.js';
import type { BenchOptions, ServerKind } from './options.js';
import type { ServerProcess, ServerProgram } from './server-process.js';
import type { ToolName } from './tool-process.js';

/** The settings and functions that all parts of the benchmark share. */
export interface BenchParts {
  readonly options: BenchOptions;
  /** An existing directory for files. */
  readonly directory: string;
  readonly progress: (text: string) => void;
  /** Creates a server without starting it. */
  readonly create: (
    kind: ServerKind,
    label: string,
    flags?: readonly string[],
    /** Options of Node.js, for our server only. */
    nodeFlags?: readonly string[],
  ) => Promise<ServerProcess>;
  /** Creates a server whose clients need certificates. */
  readonly createWithTls: (kind: ServerKind, label: string) => Promise<ServerProcess>;
  /** Creates a member that joins `first` once it has been added there. */
  readonly createJoining: (
    kind: ServerKind,
    first: ServerProcess,
    flags: readonly string[],
  ) => Promise<ServerProcess>;
  readonly end: (server: ServerProcess) => Promise<void>;
  readonly tool: (kind: ServerKind, name: ToolName) => ServerProgram;
  readonly load: (server: ServerProcess, load: Load) => Promise<LoadResult>;
  /** Like `load`, but failed calls are only counted in the result. */
  readonly tryLoad: (server: ServerProcess, load: Load) => Promise<LoadResult>;
  /**
   * Runs a part of the benchmark. If it fails, the error is recorded and the benchmark continues.
   */
  readonly attempt: (what: string, work: () => Promise<void>) => Promise<void>;
  readonly pause: () => Promise<void>;
}
