import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { LogFields, Logger } from '../../../src/base/logger.js';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { MemoryBackend } from '../../../src/storage/backend/memory.js';
import { backendImageSource } from '../../../src/storage/bbolt/backend-image.js';
import { BboltFile } from '../../../src/storage/bbolt/bbolt-file.js';
import { databaseRows } from '../../../src/storage/bbolt/database-rows.js';
import { writeBboltFile } from '../../../src/storage/bbolt/write-file.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { contentsOf } from '../../support/etcd-contents.js';
import { unpackRealEtcd } from '../../support/recorded-directory.js';
import { tempDir } from '../../support/temp-dir.js';

/** Records the log lines of a server. */
export class LogLines {
  readonly lines: { level: string; message: string; fields: LogFields }[] = [];

  readonly logger: Logger = this.#logger();

  of(message: string): LogFields[] {
    return this.lines.filter((line) => line.message === message).map(({ fields }) => fields);
  }

  #logger(): Logger {
    const at =
      (level: string) =>
      (message: string, fields: LogFields = {}): void => {
        this.lines.push({ level, message, fields });
      };
    const logger: Logger = {
      ...silentLogger,
      info: at('info'),
      warn: at('warn'),
      error: at('error'),
      named: () => logger,
      at: () => logger,
    };
    return logger;
  }
}

/** Serves a data directory until the running test ends. */
export async function serve(directory: string, logger: Logger = silentLogger): Promise<TestEtcd> {
  const etcd = await startEtcd({ storage: { directory }, logger });
  onTestFinished(() => etcd.stop());
  return etcd;
}

/** Unpacks the data directory of an etcd that was killed while clients were writing. */
export async function killedDirectory(version: string): Promise<string> {
  return unpackRealEtcd(version.slice(1), await tempDir());
}

export async function fileHash(path: string): Promise<string> {
  return createHash('sha256')
    .update(await readFile(path))
    .digest('hex');
}

/** Rewrites the database of a directory with changed rows. */
export async function changeDatabase(
  directory: string,
  change: (backend: MemoryBackend) => void,
): Promise<void> {
  const path = join(directory, 'member/snap/db');
  const file = await BboltFile.open(nodeFs, path);
  const backend = new MemoryBackend();
  await backend.replaceWith(databaseRows(file));
  await file.close();
  change(backend);
  const snapshot = await backend.snapshot();
  await writeBboltFile(nodeFs, path, backendImageSource(snapshot));
}

/** Expects two starts to fail with the same error, without creating or changing a database. */
export async function expectRefusal(directory: string, message: RegExp): Promise<Error> {
  const start = () =>
    startEtcd({ storage: { directory } }).then(
      (etcd) => etcd.stop(),
      (error: Error) => error,
    );
  const original = await fileHash(join(directory, 'member/snap/db'));
  const first = await start();
  if (first === undefined) throw new Error('the server started');
  expect(first.message).toMatch(message);
  const names = await readdir(join(directory, 'member/snap'));
  expect(names.filter((name) => name.startsWith('db'))).toEqual(['db']);
  expect(await start()).toEqual(first);
  expect(await fileHash(join(directory, 'member/snap/db'))).toBe(original);
  return first;
}

/** The fixtures have authentication enabled. */
export const ROOT = { user: 'root', password: 'rootpw' };

/** Reads everything that clients can see, as the user root. */
export function contents({ endpoint }: TestEtcd) {
  return contentsOf(endpoint, ROOT);
}
