import { isPublicFile } from '../../base/platform/files/public-file.js';
import type { Privacy } from '../../server/private-ports.js';
import type { Source, SourceRequest } from '../../tools/sources/open/open-source.js';

/** Says how closely the data of an open source is held, for a server that shows it. */
export async function privacyOf(source: Source, request: SourceRequest): Promise<Privacy> {
  if (await mayBeDecrypted(source, request)) return 'decrypted';
  // The file of a backup may be restored with changes from other files.
  return source.fullBackup === undefined && (await isPublicFile(source.name))
    ? 'public'
    : 'private';
}

async function mayBeDecrypted({ backup }: Source, request: SourceRequest): Promise<boolean> {
  if (backup === undefined) return false;
  if (backup.manifest !== undefined) return backup.manifest.file.encodings.includes('age');
  // Nothing records the layers of a packed snapshot, but none was decrypted without a key.
  const keys = await request.decryptionKeys?.();
  return keys !== undefined && (keys.identities.length > 0 || keys.passphrase !== undefined);
}
