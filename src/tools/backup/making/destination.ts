import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError } from '../../../base/tool-error.js';
import type { DecryptionKeys, EncryptionKeys } from '../../encryption/encryption-keys.js';
import { isAmongStores } from '../../stores/locations.js';
import { openStoreForWriting } from '../../stores/open-store.js';
import { type BackupStore, isFileRefusal, StoreError } from '../../stores/store.js';
import { encryptionKeysFrom } from '../encryption/derived-keys.js';
import type { Inclusion, InclusionOptions } from '../included/inclusion.js';

/** Where new backups go, for which keys, and with which files of the node. */
export interface DestinationOptions
  extends Partial<Pick<InclusionOptions, 'paths' | 'staticPods'>> {
  readonly location: string;
  /** Returns undefined if the user has given no keys. */
  readonly readKeys: () => Promise<EncryptionKeys | undefined>;
  /** The decryption keys of the user's context, and the stores that it names. */
  readonly contextKeys?: { stores: readonly string[]; read(): Promise<DecryptionKeys> } | undefined;
  readonly onWarning: (warning: string) => void;
}

export interface Destination {
  readonly store: BackupStore;
  readonly keys: EncryptionKeys | undefined;
  readonly inclusion: Inclusion | undefined;
}

/** @throws ToolError, StoreError, StoreLocationError */
export async function openDestination(options: DestinationOptions): Promise<Destination> {
  const { paths = [], staticPods } = options;
  const given = await options.readKeys();
  const store = await openStoreForWriting(options.location);
  const keys = given ?? (await keysOfContext(store, options));
  if (paths.length === 0 && staticPods === undefined) return { store, keys, inclusion: undefined };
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
 * The context's key encrypts what goes into the context's stores, and into any other that has
 * encrypted backups. A copy in another place stays plain, for the script that is going to read it.
 */
async function keysOfContext(
  store: BackupStore,
  { location, contextKeys }: DestinationOptions,
): Promise<EncryptionKeys | undefined> {
  if (contextKeys === undefined) return undefined;
  const isOwn = await isAmongStores(location, contextKeys.stores);
  if (!isOwn && !(await hasEncryptedFiles(store))) return undefined;
  const own = await contextKeys.read().catch((cause: unknown) => {
    if (!(cause instanceof StoreError)) throw cause;
    const hint =
      "the context's key encrypts the backups of this store; where it is absent, give --recipient";
    throw new ToolError('io', cause.message, { cause, hint });
  });
  return encryptionKeysFrom(own, store);
}

async function hasEncryptedFiles(store: BackupStore): Promise<boolean> {
  try {
    return (await store.list()).some(({ name }) => name.endsWith('.age'));
  } catch (error) {
    if (isFileRefusal(error) && error.isMissing) return false;
    throw error;
  }
}
