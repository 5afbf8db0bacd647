import type { FlagValues } from '../../base/flags/declaration.js';
import { compressionOf } from '../../tools/archives/compression-kind.js';
import type { BackupSettings } from '../../tools/backup/making/back-up.js';
import { KUBEADM_MANIFESTS } from '../../tools/pods/node-layout.js';
import type { Context } from '../connection/contexts-file.js';
import { decryptionKeysOf, type ENCRYPTION_FLAGS, encryptionKeysOf } from '../sources/key-flags.js';
import type { Terminal } from '../terminal/terminal.js';
import { keyFilesOf, staticPodsOf } from './backup-context.js';
import type { COMPRESSION_FLAG } from './compression-flag.js';
import { type DRILL_FLAG, startDrillMember } from './drill-flag.js';
import type { INCLUDE_FLAGS } from './include-flags.js';
import type { V2_FLAG } from './v2-flag.js';

type SettingsFlags = FlagValues<
  typeof ENCRYPTION_FLAGS &
    typeof INCLUDE_FLAGS &
    typeof COMPRESSION_FLAG &
    typeof V2_FLAG &
    typeof DRILL_FLAG
> & {
  readonly to: string;
};

/** Reads the flags that `backup run` and `backup follow` apply alike. */
export function backupSettingsOf(
  flags: SettingsFlags,
  context: Context,
  terminal: Terminal,
): BackupSettings {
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
    compression: compressionOf(flags.compression),
    drill: flags.drill ? startDrillMember : undefined,
    withoutV2Keys: flags['without-v2-keys'],
    environment: terminal.environment,
  };
}
