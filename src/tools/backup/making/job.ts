import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError } from '../../../base/tool-error.js';
import type { Compression } from '../../archives/compression-kind.js';
import type { DecryptionKeys, EncryptionKeys } from '../../encryption/encryption-keys.js';
import { openStoreForWriting } from '../../stores/open-store.js';
import { type BackupStore, StoreError } from '../../stores/store.js';
import { encryptionKeysFrom } from '../encryption/derived-keys.js';
import type { Inclusion, InclusionOptions } from '../included/inclusion.js';
import type { Protection } from '../plain-backups.js';
import type { StartMember } from '../restore/drill.js';
import type { Retention } from '../retention/policy.js';

/*
 * What a user asks of backups is said once, in {@link BackupSettings}. {@link openJob} reads the keys
 * and opens the store, and every later step takes the resulting job as it is.
 */

/** The settings that need not be opened. */
interface BackupPolicy extends Pick<Protection, 'withoutEncryption'> {
  readonly compression: Compression;
  /** Undefined to keep all backups. */
  readonly retention?: Retention | undefined;
  /** If it is set, each full backup is drilled, with a member that this function starts. */
  readonly drill?: StartMember | undefined;
  readonly tags?: readonly string[] | undefined;
  /** Whether the user knows that the cluster's keys of the v2 API are in no backup. */
  readonly withoutV2Keys?: boolean | undefined;
  /**
   * The environment variables, which say where this machine's secret is kept (`machine-secret.ts`).
   */
  readonly environment: Readonly<Record<string, string | undefined>>;
}

export interface BackupSettings
  extends BackupPolicy,
    Partial<Pick<InclusionOptions, 'paths' | 'staticPods'>> {
  /** A directory or the URL of a bucket. */
  readonly location: string;
  /** Returns undefined if the user has given no keys. */
  readonly readKeys: () => Promise<EncryptionKeys | undefined>;
  /** Reads the decryption keys of the user's context. They encrypt if no others are given. */
  readonly readContextKeys?: (() => Promise<DecryptionKeys>) | undefined;
}

/** Opened settings, with which any number of backups can be made. */
export interface BackupJob extends BackupPolicy {
  readonly store: BackupStore;
  /** Undefined for unencrypted backups. */
  readonly keys?: EncryptionKeys | undefined;
  /** The files of this node that go with each backup. */
  readonly inclusion?: Inclusion | undefined;
}

/** @throws ToolError, StoreError, StoreLocationError */
export async function openJob(settings: BackupSettings): Promise<BackupJob> {
  const { paths = [], staticPods } = settings;
  const given = await settings.readKeys();
  const store = await openStoreForWriting(settings.location);
  const keys = given ?? (await keysOfContext(settings, store));
  const job = { ...settings, store, keys };
  if (paths.length === 0 && staticPods === undefined) return job;
  if (keys === undefined) {
    const flag = staticPods === undefined ? '--include' : '--include-control-plane';
    const message = `${flag} needs encryption: anyone who can read a node's private keys can take over its cluster`;
    const hint = 'add --recipient, --recipients-file or --passphrase-file';
    throw new ToolError('invalid-argument', message, { hint });
  }
  const { Inclusion } = await import('../included/inclusion.js');
  return { ...job, inclusion: new Inclusion({ paths, staticPods, keys, clock: nodeClock }) };
}

/**
 * Returns the encryption keys that follow from the user's context, wherever the backup goes.
 * @param store absent for standard output
 * @throws ToolError, StoreError
 */
export async function keysOfContext(
  { readContextKeys, withoutEncryption }: BackupSettings,
  store?: BackupStore,
): Promise<EncryptionKeys | undefined> {
  if (readContextKeys === undefined || withoutEncryption) return undefined;
  const own = await readContextKeys().catch((cause: unknown) => {
    if (!(cause instanceof StoreError)) throw cause;
    const hint = "the context's key encrypts its backups; where it is absent, give --recipient";
    throw new ToolError('io', cause.message, { cause, hint });
  });
  return encryptionKeysFrom(own, store);
}
