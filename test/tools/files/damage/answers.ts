import { createHash } from 'node:crypto';
import { DataDirectoryError } from '../../../../src/member/bootstrap/directories.js';
import { VersionError } from '../../../../src/member/bootstrap/version-rules.js';
import { BackendOpenError } from '../../../../src/storage/backend/backend.js';
import { LmdbFileError } from '../../../../src/storage/backend/lmdb-page.js';
import { BboltError } from '../../../../src/storage/bbolt/bbolt-error.js';
import { DatabaseRowError } from '../../../../src/storage/offline/row-error.js';
import { SnapError } from '../../../../src/storage/snap/snap-error.js';
import { SnapshotChecksumError } from '../../../../src/storage/snap/snapshot-checksum.js';
import { WalError } from '../../../../src/storage/wal/wal-error.js';
import type { DamageSite } from '../../../../src/tools/files/database/verify-file.js';
import { ExportError } from '../../../../src/tools/files/export/export-error.js';
import { RestoreError } from '../../../../src/tools/files/snapshot-restore/restore-target.js';
import { SnapshotLoadError } from '../../../../src/tools/wal/open-log.js';

/** The result of an operation on a damaged file. */
export type Answer =
  | { readonly text: string }
  /** An expected error: its kind and its text. */
  | { readonly error: string; readonly message: string }
  /** Any other error, which must never occur. */
  | { readonly fault: unknown };

/** An error that represents damage found by a verification. */
export class DatabaseDamageFound extends Error {
  readonly file: string;
  readonly damage: DamageSite;

  constructor(file: string, damage: DamageSite) {
    super(damage.reason);
    this.file = file;
    this.damage = damage;
  }
}

/** An error that represents the problems found by the examination of a member. */
export class ProblemsFound extends Error {}

/**
 * Limit of the CPU time for an operation on these small files, in milliseconds. A busy machine or a
 * slow disk does not count towards it.
 */
const MOST_MILLIS = 5000;

/** Runs an operation and returns its result. Using more than `most` ms of CPU time is a fault. */
export async function answerOf(work: () => Promise<unknown>, most = MOST_MILLIS): Promise<Answer> {
  const started = process.cpuUsage();
  try {
    const text = textOf(await work());
    const { user, system } = process.cpuUsage(started);
    const millis = (user + system) / 1000;
    return millis > most ? { fault: new Error(`it took ${millis} ms of CPU time`) } : { text };
  } catch (error) {
    const kind = kindOf(error);
    return kind === undefined ? { fault: error } : { error: kind, message: messageOf(error) };
  }
}

function messageOf(error: unknown): string {
  return error instanceof SnapshotLoadError ? `${error.path}: ${error.message}` : String(error);
}

/**
 * Returns the kind of an expected error; undefined for other errors. An error about a damaged
 * database must name the location of the damage.
 */
function kindOf(error: unknown): string | undefined {
  if (error instanceof BboltError || error instanceof LmdbFileError) {
    return isPlace(error) && error.reason !== '' ? error.name : undefined;
  }
  if (error instanceof DatabaseDamageFound) {
    const { offset, reason } = error.damage;
    const isOfWholeFile = reason.includes('sha256') || reason.startsWith('it is damaged: ');
    return offset !== undefined || isOfWholeFile ? 'damage found' : undefined;
  }
  if (error instanceof ProblemsFound) return 'problems found';
  if (error instanceof DatabaseRowError) return isPlace(error) ? error.name : undefined;
  // A hash covers the whole file, so this error names no location.
  if (error instanceof SnapshotChecksumError) return error.name;
  if (error instanceof RestoreError) return `${error.name}: ${error.message.slice(0, 21)}`;
  if (error instanceof ExportError) return error.name;
  if (error instanceof DataDirectoryError) {
    return error.message.includes('/') ? error.name : undefined;
  }
  if (error instanceof SnapError) return error.file === undefined ? undefined : error.name;
  if (error instanceof SnapshotLoadError) return kindOf(error.cause);
  if (error instanceof VersionError) return error.name;
  if (error instanceof WalError) return error.fault;
  if (error instanceof BackendOpenError) return kindOf(error.cause) ?? error.name;
  return undefined;
}

function isPlace({ file, offset }: { file: string; offset: number | undefined }): boolean {
  return file !== '' && offset !== undefined && Number.isSafeInteger(offset) && offset >= 0;
}

function textOf(value: unknown): string {
  return JSON.stringify(value, (_key, part: unknown) => {
    if (typeof part === 'bigint') return `${part}n`;
    if (part instanceof Map || part instanceof Set) return [...part];
    return part;
  });
}

/** Collects bytes and represents them by their hash. */
export class Digest {
  readonly #hash = createHash('sha1');

  add(...parts: readonly (string | Uint8Array)[]): void {
    for (const part of parts) this.#hash.update(`${part.length}:`).update(part);
  }

  toString(): string {
    return this.#hash.digest('hex');
  }
}
