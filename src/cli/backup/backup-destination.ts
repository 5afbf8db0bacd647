import type { FlagValues } from '../../base/flags/declaration.js';
import type { DestinationOptions } from '../../tools/backup/making/back-up.js';
import { KUBEADM_MANIFESTS } from '../../tools/pods/node-layout.js';
import type { Context } from '../frame/connection/contexts-file.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import { decryptionKeysOf, type ENCRYPTION_FLAGS, encryptionKeysOf } from '../sources/key-flags.js';
import { keyFilesOf, staticPodsOf } from './backup-context.js';
import type { INCLUDE_FLAGS } from './include-flags.js';
import { warningsTo } from './store-arguments.js';

type DestinationFlags = FlagValues<typeof ENCRYPTION_FLAGS & typeof INCLUDE_FLAGS> & {
  readonly to: string;
};

/** Reads the flags that say where `backup run` and `backup follow` write. */
export function destinationOf(
  flags: DestinationFlags,
  context: Context,
  terminal: Terminal,
): DestinationOptions {
  const hasKey = context.identity !== undefined || context['passphrase-file'] !== undefined;
  const read = () => decryptionKeysOf(keyFilesOf(context), terminal);
  return {
    location: flags.to,
    readKeys: () => encryptionKeysOf(flags, terminal),
    readContextKeys: hasKey ? read : undefined,
    withoutEncryption: flags['without-encryption'],
    paths: flags.include,
    staticPods: flags['include-control-plane']
      ? (staticPodsOf(flags) ?? staticPodsOf(context) ?? KUBEADM_MANIFESTS)
      : undefined,
    onWarning: warningsTo(terminal),
  };
}
