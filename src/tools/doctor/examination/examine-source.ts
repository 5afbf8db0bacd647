import { join } from 'node:path';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { DatabaseNotFoundError, databasePath } from '../../files/database/database.js';
import {
  type ExaminedDatabase,
  examineDatabase,
  type Progress,
} from '../../replay/examination/examine-database.js';
import { isJoined } from '../../sources/abilities.js';
import type { Source } from '../../sources/open/open-source.js';
import type { KeySource } from '../../sources/source.js';
import { examineDirectory } from '../collect/examine-directory.js';
import type { Facts } from '../facts.js';
import { withPast } from './past.js';
import { type Examination, type ExaminationOptions, runExamination } from './run-examination.js';

export type SourceKind = 'cluster' | 'directory' | 'backup' | 'file';

export async function kindOf(opened: Source, keys: KeySource): Promise<SourceKind> {
  if (keys.kind === 'cluster') return 'cluster';
  if (opened.backup?.manifest !== undefined || isJoined(keys)) return 'backup';
  const path = await opened.path();
  const isDirectory = (await nodeFs.stat(path))?.isDirectory === true;
  return isDirectory && (await nodeFs.stat(join(path, 'member'))) ? 'directory' : 'file';
}

interface SourceExaminationOptions extends Omit<ExaminationOptions, 'directories'> {
  /** Whether the user has named logs or metrics. A context's own may be unrelated to a file. */
  readonly isPastNamed: boolean;
  readonly walDirectory: string;
  readonly onProgress: Progress;
}

export interface FileExamination {
  /** Undefined if the source is a WAL without a database. */
  readonly database: ExaminedDatabase | undefined;
  readonly pastFacts: Facts | undefined;
}

/**
 * Examines an open source: a cluster or a data directory as `doctor` does, and anything else by
 * checking the pages and rows of its database.
 */
export async function examineSource(
  opened: Source,
  kind: SourceKind,
  options: SourceExaminationOptions,
): Promise<Examination | FileExamination> {
  const { past, isPastNamed, walDirectory, onProgress } = options;
  if (kind === 'cluster') return runExamination({ ...options, directories: [] });
  const path = await opened.path();
  if (kind === 'directory') {
    const place = { dataDirectory: path, walDirectory };
    const directories = [await examineDirectory(nodeFs, place, onProgress)];
    return runExamination({ ...options, directories });
  }
  const file = await databasePath(nodeFs, path).catch((error: unknown) => {
    if (!(error instanceof DatabaseNotFoundError)) throw error;
  });
  return {
    database: file === undefined ? undefined : await examineDatabase(nodeFs, file, onProgress),
    pastFacts: isPastNamed ? await withPast(past) : undefined,
  };
}
