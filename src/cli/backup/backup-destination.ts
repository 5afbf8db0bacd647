import { resolve } from 'node:path';
import type { FlagValues } from '../../base/flags/declaration.js';
import { realPathOf } from '../../base/platform/files/ownership.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { encryptionKeysFrom } from '../../tools/backup/encryption/derived-keys.js';
import type { Inclusion } from '../../tools/backup/included/inclusion.js';
import type { EncryptionKeys } from '../../tools/encryption/encryption-keys.js';
import { KUBEADM_MANIFESTS } from '../../tools/pods/node-layout.js';
import { isBucket, openStore } from '../../tools/stores/open-store.js';
import { type BackupStore, isFileRefusal, StoreError } from '../../tools/stores/store.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import type { Context } from '../frame/connection/contexts-file.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import { decryptionKeysOf, type ENCRYPTION_FLAGS, encryptionKeysOf } from '../sources/key-flags.js';
import { keyFilesOf, staticPodsOf, storesOf } from './backup-context.js';
import type { INCLUDE_FLAGS } from './include-flags.js';
import { warningsTo } from './store-arguments.js';

/** Where `backup run` and `backup follow` write, for which keys, and with which files. */
export interface Destination {
  readonly store: BackupStore;
  readonly keys: EncryptionKeys | undefined;
  readonly inclusion: Inclusion | undefined;
}

type DestinationFlags = FlagValues<typeof ENCRYPTION_FLAGS & typeof INCLUDE_FLAGS> & {
  readonly to: string;
};

/** @throws CommandFailure, StoreError, StoreLocationError */
export async function openDestination(
  flags: DestinationFlags,
  context: Context,
  terminal: Terminal,
): Promise<Destination> {
  const given = await encryptionKeysOf(flags, terminal);
  const store = await openStore(flags.to, warningsTo(terminal));
  const keys = given ?? (await keysOfContext(flags.to, store, context, terminal));
  const { include: paths, 'include-control-plane': isControlPlane } = flags;
  if (paths.length === 0 && !isControlPlane) return { store, keys, inclusion: undefined };
  if (keys === undefined) {
    const flag = isControlPlane ? '--include-control-plane' : '--include';
    throw badArguments(
      `${flag} needs encryption: anyone who can read a node's private keys can take over its cluster`,
      {
        hint: 'add --recipient, --recipients-file or --passphrase-file',
      },
    );
  }
  const staticPods = isControlPlane
    ? (staticPodsOf(flags) ?? staticPodsOf(context) ?? KUBEADM_MANIFESTS)
    : undefined;
  const { Inclusion } = await import('../../tools/backup/included/inclusion.js');
  return { store, keys, inclusion: new Inclusion({ paths, staticPods, keys, clock: nodeClock }) };
}

/**
 * The context's key encrypts what goes into the context's stores, and into any other that has
 * encrypted backups. A copy in another place stays plain, for the script that is going to read it.
 */
async function keysOfContext(
  location: string,
  store: BackupStore,
  context: Context,
  terminal: Terminal,
): Promise<EncryptionKeys | undefined> {
  if (context.identity === undefined && context['passphrase-file'] === undefined) return undefined;
  const [place, ...known] = await Promise.all([location, ...storesOf(context)].map(placeOf));
  if (!known.some((each) => each === place) && !(await hasEncryptedFiles(store))) return undefined;
  const own = await decryptionKeysOf(keyFilesOf(context), terminal).catch((cause: unknown) => {
    if (!(cause instanceof StoreError)) throw cause;
    const hint =
      "the context's key encrypts the backups of this store; where it is absent, give --recipient";
    throw new CommandFailure(ExitCode.Io, cause.message, { cause, hint });
  });
  return encryptionKeysFrom(own, store);
}

/** Returns the same text for all spellings of a location that can be examined. */
async function placeOf(location: string): Promise<string> {
  if (isBucket(location)) return location.replace(/\/*(\?.*)?$/s, '');
  return realPathOf(resolve(location)).catch(() => resolve(location));
}

async function hasEncryptedFiles(store: BackupStore): Promise<boolean> {
  try {
    return (await store.list()).some(({ name }) => name.endsWith('.age'));
  } catch (error) {
    if (isFileRefusal(error) && error.isMissing) return false;
    throw error;
  }
}
