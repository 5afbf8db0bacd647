import { argumentBytes } from '../../base/argument-bytes.js';
import { quoteGo } from '../../base/go-format.js';
import { nodeRandom } from '../../base/platform/random/node-random.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Client } from '../../client/client.js';
import { RollbackError } from '../../client/errors.js';
import { MirrorError } from '../../tools/cluster/mirror/errors.js';
import { KeyMap } from '../../tools/cluster/mirror/key-map.js';
import {
  type MirrorProgress,
  ResumableMirror,
} from '../../tools/cluster/mirror/resumable-mirror.js';
import { Side } from '../../tools/cluster/mirror/side.js';
import { canCopyLeases, refuseLoop, type Sides } from '../../tools/cluster/mirror/sides.js';
import {
  type ComparedRevisions,
  comparableRevisions,
  type MismatchKind,
  verifyMirror,
} from '../../tools/cluster/mirror/verify-mirror.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import type { TrackingFlags } from './mirror-flags.js';

/*
 * Runs `make-mirror` when one of etcdkit's own flags is given (`mirror-flags.ts`). This mirror
 * tracks its position in the source, so it can resume, end when it has caught up, and be verified.
 * The work is in `tools/cluster/mirror/`; this file connects it to the flags and the terminal.
 */

/** Interval at which the progress is printed. */
const PROGRESS_MILLIS = 30_000;

const MISMATCH_TEXTS: Readonly<Record<MismatchKind, readonly [sign: string, text: string]>> = {
  missing: ['-', 'is missing in the destination'],
  extra: ['+', 'is only in the destination'],
  value: ['~', 'has another value'],
  lease: ['~', 'has another lease'],
};

export interface MirrorClients {
  readonly source: Client;
  readonly destination: Client;
  /** Time limit of a call. */
  readonly timeoutMillis: number;
}

export interface TrackedMirrorOptions extends MirrorClients {
  readonly prefix: Buffer;
  readonly destinationPrefix: Buffer;
  readonly flags: TrackingFlags & { readonly 'max-txn-ops': bigint };
  /** Whether the user has given `--with-leases=false`. */
  readonly dropsLeases: boolean;
  readonly terminal: Terminal;
  readonly isJson: boolean;
  readonly write: (text: string) => Promise<void>;
}

/**
 * Runs `make-mirror` with etcdkit's own flags. Returns false if `--verify` has found differences.
 * @throws CommandFailure
 */
export async function runTrackedMirror(options: TrackedMirrorOptions): Promise<boolean> {
  const { flags } = options;
  const end = new AbortController();
  let sides = sidesOf(options, end.signal);
  try {
    await refuseLoop(sides);
    if (flags.verify && !flags.once) {
      return await verify(sides, await comparableRevisions(sides), options);
    }
    if (sides.withLeases && !(await canCopyLeases(sides))) {
      if (flags['with-leases']) {
        throw new MirrorError(
          'the source and the destination are the same cluster',
          'with --with-leases, the mirror would keep the leases of the source alive for ever',
        );
      }
      sides = { ...sides, withLeases: false };
    }
    const source = await copy(sides, options, (error) => end.abort(error));
    if (!flags.verify) return true;
    const { revision } = await sides.destination.header(sides.keys.destinationRange.key);
    return await verify(sides, { source, destination: revision }, options);
  } catch (error) {
    throw failureOf(error, flags);
  } finally {
    end.abort();
  }
}

function sidesOf(options: TrackedMirrorOptions, signal: AbortSignal): Sides {
  const { flags, terminal, timeoutMillis } = options;
  const shared = {
    clock: nodeClock,
    timeoutMillis,
    waitsForever: !flags.once && !flags.verify,
    signal,
    notify: (line: string) => terminal.error(`${line}\n`),
  };
  return {
    source: new Side('source', options.source, shared),
    destination: new Side('destination', options.destination, shared),
    keys: new KeyMap(options.prefix, options.destinationPrefix),
    checkpointKey: flags.checkpoint === '' ? undefined : argumentBytes(flags.checkpoint),
    withLeases: !options.dropsLeases,
    random: nodeRandom,
  };
}

/** Returns the revision of the source that the destination has reached. */
async function copy(
  sides: Sides,
  { flags, dropsLeases, terminal, isJson, write }: TrackedMirrorOptions,
  abort: (error: unknown) => void,
): Promise<number> {
  const mirror = await ResumableMirror.open(sides, {
    deletesExtra: flags['delete-extra'],
    dropsLeases,
    isOnce: flags.once,
    maxTxnOps: Number(flags['max-txn-ops']),
    abort,
  });
  const line = (): string => `${(isJson ? progressJson : progressText)(mirror.progress)}\n`;
  const timer = nodeClock.setPeriodic(PROGRESS_MILLIS, () => terminal.out(line()));
  try {
    await mirror.run();
  } finally {
    timer.cancel();
  }
  await write(line());
  return mirror.progress.revision;
}

function progressText({ revision, isComparing, written, deleted }: MirrorProgress): string {
  const place = isComparing ? 'comparing both sides' : `at revision ${revision} of the source`;
  return `${place}: ${written} written, ${deleted} deleted`;
}

function progressJson({ revision, isComparing, written, deleted }: MirrorProgress): string {
  return JSON.stringify({ progress: { revision, comparing: isComparing, written, deleted } });
}

/** Prints the keys that differ and a summary. Returns whether both sides are equal. */
async function verify(
  sides: Sides,
  revisions: ComparedRevisions,
  { isJson, write }: TrackedMirrorOptions,
): Promise<boolean> {
  const { counts } = await verifyMirror(sides, revisions, (kind, key) => {
    if (isJson) return write(`${JSON.stringify({ kind, key: key.toString('base64') })}\n`);
    const [sign, text] = MISMATCH_TEXTS[kind];
    return write(`${sign} ${quoteGo(key)} ${text}\n`);
  });
  const { equal, missing, extra, value, lease } = counts;
  const summary = {
    source_revision: revisions.source,
    destination_revision: revisions.destination,
    ...counts,
  };
  await write(
    isJson
      ? `${JSON.stringify({ summary })}\n`
      : `compared with revision ${revisions.source} of the source: ${equal} equal, ${missing} missing, ${extra} extra, ${value + lease} different\n`,
  );
  return missing + extra + value + lease === 0;
}

function failureOf(error: unknown, { checkpoint }: TrackingFlags): unknown {
  if (error instanceof RollbackError) {
    const first = checkpoint === '' ? '' : `delete the key ${quoteGo(checkpoint)} there and `;
    return new CommandFailure(ExitCode.Error, `cannot follow the source: ${error.message}`, {
      cause: error,
      hint: `the destination may have changes that the source has lost; to give them up, ${first}start again with --delete-extra`,
    });
  }
  if (!(error instanceof MirrorError)) return error;
  const { message, cause, hint } = error;
  return new CommandFailure(ExitCode.Error, message, { cause, ...(hint && { hint }) });
}
