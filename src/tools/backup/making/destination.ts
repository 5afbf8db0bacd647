import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError } from '../../../base/tool-error.js';
import type { DecryptionKeys, EncryptionKeys } from '../../encryption/encryption-keys.js';
import { openStoreForWriting } from '../../stores/open-store.js';
import { type BackupStore, StoreError } from '../../stores/store.js';
import { encryptionKeysFrom } from '../encryption/derived-keys.js';
import type { Inclusion, InclusionOptions } from '../included/inclusion.js';
import type { Protection } from '../plain-backups.js';

/** Where new backups go, for which keys, and with which files of the node. */
export interface DestinationOptions
  extends Partial<Pick<InclusionOptions, 'paths' | 'staticPods'>>,
    Pick<Protection, 'withoutEncryption'> {
  readonly location: string;
  /** Returns undefined if the user has given no keys. */
  readonly readKeys: () => Promise<EncryptionKeys | undefined>;
  /** Reads the decryption keys of the user's context. They encrypt if no others are given. */
  readonly readContextKeys?: (() => Promise<DecryptionKeys>) | undefined;
  readonly onWarning: (warning: string) => void;
}

export interface Destination extends Protection {
  readonly store: BackupStore;
  readonly keys: EncryptionKeys | undefined;
  readonly inclusion: Inclusion | undefined;
}

/** @throws ToolError, StoreError, StoreLocationError */
export async function openDestination(options: DestinationOptions): Promise<Destination> {
  const { paths = [], staticPods, withoutEncryption } = options;
  const given = await options.readKeys();
  const store = await openStoreForWriting(options.location);
  const keys = given ?? (await keysOfContext(options, store));
  if (paths.length === 0 && staticPods === undefined)
    return { store, keys, withoutEncryption, inclusion: undefined };
  if (keys === undefined) {
    const flag = staticPods === undefined ? '--include' : '--include-control-plane';
    const message = `${flag} needs encryption: anyone who can read a node's private keys can take over its cluster`;
    const hint = 'add --recipient, --recipients-file or --passphrase-file';
    throw new ToolError('invalid-argument', message, { hint });
  }
  const { Inclusion } = await import('../included/inclusion.js');
  return { store, keys, inclusion: new Inclusion({ paths, staticPods, keys, clock: nodeClock }) };
}

/**
 * Returns the encryption keys that follow from the user's context, wherever the backup goes.
 * @param store absent for standard output
 * @throws ToolError, StoreError
 */
export async function keysOfContext(
  { readContextKeys, withoutEncryption }: DestinationOptions,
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
