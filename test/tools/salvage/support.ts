import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { Client } from '../../../src/client/client.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { isTombstoneKey } from '../../../src/storage/mvcc/revision-key.js';
import { findBucket } from '../../../src/storage/offline/database.js';
import { readDatabase } from '../../../src/tools/files/database/database.js';
import type { Aged } from '../../support/aged/aged-directory.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';

/** What `salvage -w json` checksums. */
export interface SalvageJson {
  readonly exact: boolean;
  readonly verdict: 'proved' | 'unchecked' | 'incomplete';
  readonly keys: number;
  readonly used: readonly string[];
  readonly faults: readonly string[];
  readonly notes: readonly string[];
  readonly install_command: string;
  readonly revision: number;
  readonly exact_revision: number;
  readonly unchecked_revision: number;
  readonly start_revision: number;
  readonly losses: readonly { readonly id: string; readonly text: string }[];
  readonly uncertain_keys: readonly string[];
  readonly unchecked_keys: readonly string[];
  readonly backup_only_keys: readonly string[];
  readonly key_counts: Readonly<Record<'confirmed' | 'unchecked' | 'doubtful' | 'lost', number>>;
  readonly doubtful_keys: readonly { readonly key: string; readonly reason: string }[];
  readonly lost_keys: readonly { readonly key: string; readonly reason: string }[];
  readonly command: string;
}

/** Returns the current keys and values in a database file or data directory. */
export function keysIn(path: string): Promise<Map<string, string>> {
  return readDatabase(nodeFs, path, async (database) => {
    const keys = new Map<string, string>();
    for await (const rows of (await findBucket(database, 'key'))?.rows() ?? []) {
      for (const [rowKey, row] of rows) {
        const { key, value } = KeyValue.decode(row);
        if (isTombstoneKey(rowKey)) keys.delete(key.toString());
        else if (key.length > 0) keys.set(key.toString(), value.toString());
      }
    }
    return keys;
  });
}

/** Returns the keys of a server, and shows that it accepts writes. */
export async function servedKeys(
  endpoint: string,
  root: Aged['root'] | undefined,
): Promise<Map<string, string>> {
  const login = root && { user: root.name, password: root.password };
  const timeouts = { callTimeoutMillis: PATIENCE_MILLIS, dialTimeoutMillis: PATIENCE_MILLIS };
  const client = new Client({ endpoints: [endpoint], environment: {}, ...login, ...timeouts });
  try {
    const { kvs } = await client.kv.range({ key: '\0', rangeEnd: '\0' });
    await client.kv.put({ key: '/probe', value: '' });
    return new Map(kvs.map(({ key, value }) => [key.toString(), value.toString()]));
  } finally {
    client.close();
  }
}

/** Returns a hash of the names and contents of all files in some directories. */
export async function hashOfFiles(...directories: readonly string[]): Promise<string> {
  const hash = createHash('sha256');
  for (const directory of directories) {
    const entries = await readdir(directory, { withFileTypes: true });
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const path = join(directory, entry.name);
      hash.update(entry.name);
      if (entry.isDirectory()) hash.update(await hashOfFiles(path));
      else if (entry.isFile()) hash.update(await readFile(path));
    }
  }
  return hash.digest('hex');
}

export function differentKeys(
  one: ReadonlyMap<string, string>,
  other: ReadonlyMap<string, string>,
): string[] {
  return [...new Set([...one.keys(), ...other.keys()])].filter(
    (key) => one.get(key) !== other.get(key),
  );
}
