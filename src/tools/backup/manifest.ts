import { createHash } from 'node:crypto';
import { isError } from '../../base/errors.js';
import type { LogPosition } from '../../base/history-match.js';
import { COMPRESSIONS } from '../archives/compression-kind.js';
import type { EncryptionKeys } from '../encryption/encryption-keys.js';
import { isBackupName, snapshotFiles } from '../stores/file-names.js';

/*
 * The manifest of a full backup is a JSON file beside the snapshot. It is never encrypted, so backups
 * can be listed, compared and pruned without a key. Every later release must be able to read it.
 */

/** Version of the manifest's format. A reader refuses any other version. */
const FORMAT = 1;
/** The encodings of backups that this version can read. */
const ENCODINGS: readonly string[] = [...COMPRESSIONS, 'age'];

/** What the last checks of a backup found. Times are ISO 8601 in UTC. */
export interface Verification {
  /** When the backup last passed all checks of its content. */
  readonly verifiedAt?: string | undefined;
  /** When a member last started from the backup and served it. */
  readonly drilledAt?: string | undefined;
  /**
   * Set if the last drill was made with the backup, on the data before it was encrypted. It does not
   * show that anybody has the decryption key.
   */
  readonly before_encryption?: true | undefined;
  /** What the last check of the content found wrong; undefined if it found nothing. */
  readonly problem?: string | undefined;
  readonly problemAt?: string | undefined;
  /** Why the last drill failed, although the content was sound; undefined if it passed. */
  readonly drillProblem?: string | undefined;
  readonly drillProblemAt?: string | undefined;
  /**
   * Set if the last drill that ended with this backup failed for any other reason, such as a stale
   * at-rest key or a cluster that came back empty. By itself it does not make the backup damaged.
   */
  readonly drill_failure?:
    | { readonly at: string; readonly reason: string; readonly is_reset?: true }
    | undefined;
  /** How long the last drill took, including the checks that preceded it. */
  readonly drillMillis?: number | undefined;
  /** What the last check found wrong with the stored changes. */
  readonly changes_problem?: string | undefined;
  /** The name of the segment in which `changes_problem` was found. */
  readonly damaged_file?: string | undefined;
}

/** The file that holds the snapshot. */
export interface BackupFile {
  readonly name: string;
  readonly bytes: number;
  /** SHA-256 of the file in hexadecimal. */
  readonly sha256: string;
  /** The encodings that were applied to the snapshot, in order. */
  readonly encodings: readonly string[];
}

/** Describes a backup. It is stored beside the backup's file, as `<name>.json`. */
export interface Manifest {
  /** The backup's start time in the form used in file names: `2026-01-31T12-00-00.000Z`. */
  readonly name: string;
  readonly startedAt: string;
  readonly durationMillis: number;
  /** Program and version that made the backup. */
  readonly createdBy: string;
  /** The commit of that program's build. Release 0.1.0 recorded none. */
  readonly git_sha?: string | undefined;
  /** The cluster id and the member id are in hexadecimal. */
  readonly clusterId: string;
  readonly memberId: string;
  /** Server version of the member that was backed up. */
  readonly serverVersion: string;
  readonly revision: number;
  /** The compacted revision, or -1 if there was no compaction. */
  readonly compactRevision: number;
  readonly raftTerm: number;
  readonly raftIndex: number;
  /**
   * The result of etcd's HashKV call (a hash of the key history) at `revision`. Encrypted backups
   * have none, because anybody could use it to check a guess at the data.
   */
  readonly hashKv?: number | undefined;
  /** Number of existing keys. */
  readonly keys: number;
  /** Size of the snapshot: the database and its hash, not compressed. */
  readonly snapshotBytes: number;
  readonly file: BackupFile;
  /**
   * Fingerprint of the data; see `fingerprintOf` in `content-hash.ts`. Two backups of a cluster
   * have the same fingerprint if the data did not change between them. Undefined if no fingerprint
   * could be computed.
   */
  readonly content?: string | undefined;
  /**
   * Set if the cluster did not continue the newest state that the store had of it, because it had
   * lost its data or was restored; see `timelines/continuity.ts`.
   */
  readonly diverged?: true | undefined;
  /** With `diverged`: the name of the backup that had the newest stored state. */
  readonly diverged_from?: string | undefined;
  /**
   * The backups that existed when this one began, although their names are later. Empty unless a
   * clock was wrong. Earlier etcdkit releases wrote neither this field nor those below.
   */
  readonly made_after?: readonly string[] | undefined;
  /** Grows with each change of users, roles and passwords. */
  readonly auth_revision?: number | undefined;
  readonly auth_enabled?: boolean | undefined;
  /** The member's `--quota-backend-bytes`, if the member reports it. */
  readonly quota_bytes?: number | undefined;
  /** How the backup is encrypted. Its stored changes are encrypted in the same way. */
  readonly key_kind?: 'passphrase' | 'recipients' | undefined;
  /** The ids of the encryption keys, any one of which opens the backup; see `key-ids.ts`. */
  readonly key_ids?: readonly string[] | undefined;
  /** A hash of the names and peer URLs of the voting members. */
  readonly members_digest?: string | undefined;
  /** Describes a few rows, by which a cluster with this data is recognized; see `row-sample.ts`. */
  readonly row_sample?: string | undefined;
  /** Like `row_sample`, for the last few revisions, and the last that the previous backup had. */
  readonly last_rows?: string | undefined;
  /** The number of the backup's timeline; see `timelines.ts`. */
  readonly timeline?: number | undefined;
  /**
   * The revision to which a restore has last bumped the cluster. A row without a key stays there,
   * and `keys` counts it, as `etcdutl snapshot status` does.
   */
  readonly bumped_to?: number | undefined;
  /**
   * Set until a reader with the key has checked that this backup continues the stored changes of an
   * earlier one. `rows` has hashes, encrypted and in base64; see `timelines/continuity.ts`.
   */
  readonly continues?: { readonly backup: string; readonly rows: string } | undefined;
  /**
   * In the first backup of a timeline, once `backup verify` has compared it with the earlier ones.
   * `other` means no reset, but no branch point either.
   */
  readonly begun_by?: 'restore' | 'accepted-reset' | 'other' | undefined;
  /** With `begun_by`: the branch point. `backup` names the last backup of the parent timeline. */
  readonly branch?:
    | {
        readonly backup: string;
        readonly revision: number;
        readonly exact: boolean;
        readonly bumped_to?: number | undefined;
      }
    | undefined;
  /** Set by `--accept-reset`: all keys were deleted on purpose, up to this revision. */
  readonly accepted_empty?: number | undefined;
  /** The ids that the cluster had before it was restored under this one. */
  readonly succeeds?: readonly string[] | undefined;
  /**
   * Set if the cluster has run without a break since this earlier timeline, while another cluster
   * with the same id has written to the store; see `timelines/same-id.ts`.
   */
  readonly resumes_timeline?: number | undefined;
  /** Set if the member served keys of the v2 API, which no snapshot has. */
  readonly omits_v2_keys?: true | undefined;
  /** The fault that the member was known to have, as a clause; see `doubt.ts`. */
  readonly doubt?: string | undefined;
  /** The values of `--tag`; never empty. See `tags.ts`. */
  readonly tags?: readonly string[] | undefined;
  /** The archive of included files that was made with the backup, so that its loss shows. */
  readonly included_files?: string | undefined;
  /** Set if the backup was made from a snapshot file; see `making/snapshot-import.ts`. */
  readonly imported?: ImportFacts | undefined;
  /**
   * Set for a file in a folder of other tools' snapshots (`folders/`). Such a manifest is never
   * stored, and its `name` is that of the file.
   */
  readonly in_folder?: true | undefined;
  readonly verification: Verification;
}

/** A snapshot records neither its time nor its cluster id. This says how they were found. */
export interface ImportFacts {
  readonly dated_by: 'flag' | 'manifest' | 'leases' | 'file-time' | 'arrival';
  /** Set while `clusterId` is computed from the members, and no running member has confirmed it. */
  readonly is_id_derived?: true | undefined;
}

/** These dates only say that a snapshot is not newer. */
export const UPPER_BOUNDS: readonly ImportFacts['dated_by'][] = ['file-time', 'arrival'];

/** Whether a snapshot may be any amount older than the date of its backup. */
export function mayBeOlder({ imported }: Manifest): boolean {
  return imported !== undefined && UPPER_BOUNDS.includes(imported.dated_by);
}

/** A store keeps the date at which it first got a snapshot. In a folder, each copy has a new one. */
export function hasUnknownAge(manifest: Manifest): boolean {
  return manifest.in_folder === true && mayBeOlder(manifest);
}

/** A manifest cannot be used. */
export class ManifestError extends Error {
  override readonly name = 'ManifestError';
  /** Whether the manifest is missing. */
  readonly isMissing: boolean;
  /** Set if the store refuses to hand out the manifest, which may then well be sound. */
  readonly refusal: Error | undefined;

  constructor(message: string, isMissing = false, refusal?: Error) {
    super(message);
    this.refusal = refusal;
    this.isMissing = isMissing;
  }
}

export function keyKindOf(keys: EncryptionKeys | undefined): Manifest['key_kind'] {
  return keys && ('passphrase' in keys ? 'passphrase' : 'recipients');
}

/**
 * Says which encryption key a backup needs: its ids, `none`, or "unknown" for a backup of an
 * earlier etcdkit release, which recorded no ids.
 */
export function keyText({ key_ids, key_kind, file }: Manifest): string {
  if (!file.encodings.includes('age')) return 'none';
  return key_ids?.join(' or ') ?? `${key_kind === 'passphrase' ? 'passphrase' : 'key'}:unknown`;
}

/** Returns the number of keys that a client can read: all but the row of a bump. */
export function readableKeys({ keys, bumped_to }: Pick<Manifest, 'keys' | 'bumped_to'>): number {
  return bumped_to === undefined ? keys : keys - 1;
}

/** Returns what is known to be wrong with a backup. */
export function problemOf({ verification }: Manifest): string | undefined {
  return verification.problem ?? verification.drillProblem;
}

/** Returns when a backup was last drilled, and why that drill failed if it did. */
export function lastDrillOf({
  verification: { drilledAt, drillProblem, drillProblemAt, drill_failure },
}: Manifest): { readonly at: string; readonly reason?: string | undefined } | undefined {
  if (drill_failure !== undefined && drill_failure.at > (drillProblemAt ?? ''))
    return drill_failure;
  const at = drillProblemAt ?? drilledAt;
  return at === undefined ? undefined : { at, reason: drillProblem };
}

/** Returns why the last drill of a backup has failed, if it has. */
export function drillFailureOf(manifest: Manifest): string | undefined {
  return lastDrillOf(manifest)?.reason;
}

/**
 * Like {@link drillFailureOf}, but only for a fault of this backup. A drill also records here that
 * another backup has failed, or that the cluster came back empty, which every check looks at anew.
 */
export function ownDrillFailure(manifest: Manifest): string | undefined {
  const { drillProblem, drill_failure: failure } = manifest.verification;
  const isOfOther = failure?.is_reset || isBackupName(failure?.reason.split(': ')[0] ?? '');
  return drillProblem ?? (isOfOther ? undefined : failure?.reason);
}

export function hasPassedDrill(manifest: Manifest): boolean {
  return lastDrillOf(manifest) !== undefined && drillFailureOf(manifest) === undefined;
}

/** Encodes a manifest as readable JSON that ends with a hash of itself. */
export function encodeManifest(manifest: Manifest): string {
  const content = { format: FORMAT, ...manifest };
  return `${JSON.stringify({ ...content, checksum: checksum(content) }, undefined, 2)}\n`;
}

/**
 * @param name the backup that the manifest must describe
 * @throws ManifestError if the manifest is damaged, does not belong to this backup and its file, or
 *   was written by a later release
 */
export function decodeManifest(name: string, text: string): Manifest {
  const { checksum: stored, ...content } = parse(text);
  if (stored !== checksum(content)) throw new ManifestError('the manifest is damaged');
  const { format, ...fields } = content;
  if (format !== FORMAT) {
    throw new ManifestError(`the manifest has the format ${format}; a later etcdkit may read it`);
  }
  // The checksum proves that encodeManifest wrote the fields.
  const manifest = fields as unknown as Manifest;
  if (manifest.name !== name) {
    throw new ManifestError(`the manifest belongs to the backup ${manifest.name}`);
  }
  const unknown = manifest.file.encodings.find((encoding) => !ENCODINGS.includes(encoding));
  if (unknown !== undefined) {
    throw new ManifestError(`the backup has the encoding ${unknown}; a later etcdkit may read it`);
  }
  if (!snapshotFiles(name).includes(manifest.file.name)) {
    throw new ManifestError(`the manifest names another file, ${manifest.file.name}`);
  }
  return manifest;
}

function parse(text: string): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === 'object' && value !== null) return { ...value };
  } catch (error) {
    if (!isError(error)) throw error;
  }
  throw new ManifestError('the manifest is damaged');
}

function checksum(content: object): string {
  return createHash('sha256').update(JSON.stringify(content)).digest('hex');
}

export function logPositionOf({ revision, raftTerm, raftIndex }: Manifest): LogPosition {
  return { revision, term: raftTerm, index: raftIndex };
}

/** Returns a warning if a backup lacks keys of the v2 API. */
export function v2Warning({ omits_v2_keys }: Pick<Manifest, 'omits_v2_keys'>): string | undefined {
  return (
    omits_v2_keys &&
    'the cluster has keys of the v2 API, which no snapshot of etcd includes, so this backup lacks them; save them with: curl "ENDPOINT/v2/keys/?recursive=true"'
  );
}

/** Whether release 0.2.0 or an earlier one has made a backup. */
export function isFromRelease02OrEarlier({ createdBy }: Manifest): boolean {
  return /^etcdkit 0\.[12]\./.test(createdBy);
}
