import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export function sha256(path) {
  return createHash('sha256').update(readFileSync(path)).digest('hex');
}

/** Lists all files of a directory for `sha256sum --check`. */
export function writeChecksums(directory) {
  const names = readdirSync(directory).sort();
  const lines = names.map((name) => `${sha256(join(directory, name))}  ${name}\n`);
  writeFileSync(join(directory, 'SHA256SUMS'), lines.join(''));
}
