import { join } from 'node:path';
import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readWhole, removeIfPresent, replaceFile } from '../../base/platform/files/whole-file.js';
import { formatHistoryId, type HistoryId, parseHistoryId } from './history-id.js';

/** The file lies beside the database, so that whatever replaces the database's directory ends it. */
const HISTORY_FILE = 'history';
/** A second line, for {@link StoredHistory.keptClientUrls}. */
const KEPT_CLIENT_URLS = 'kept-client-urls';

export interface StoredHistory {
  readonly id: HistoryId;
  /**
   * Whether the restore left the client URLs of the old cluster in the database, as etcd 3.4 does.
   * The member list of an etcd that was restored likewise does not show who has run since.
   */
  readonly keptClientUrls: boolean;
}

export const UNKNOWN_HISTORY: StoredHistory = { id: {}, keptClientUrls: false };

export interface HistoryPlace {
  readonly fs: Fs;
  readonly logger: Logger;
  readonly directories: { readonly snap: string };
}

/** A member whose file is missing or damaged learns its history again. */
export async function readHistory(place: HistoryPlace): Promise<StoredHistory> {
  const { fs, logger, directories } = place;
  const path = join(directories.snap, HISTORY_FILE);
  if ((await fs.stat(path)) === undefined) return UNKNOWN_HISTORY;
  const [text = '', ...marks] = (await readWhole(fs, path)).toString().split('\n');
  const id = parseHistoryId(text);
  if (id !== undefined) return { id, keptClientUrls: marks.includes(KEPT_CLIENT_URLS) };
  logger.warn('ignored a damaged history id', { path });
  return UNKNOWN_HISTORY;
}

export function writeHistory(
  { fs, directories }: HistoryPlace,
  { id, keptClientUrls }: StoredHistory,
): Promise<void> {
  const lines = [formatHistoryId(id), ...(keptClientUrls ? [KEPT_CLIENT_URLS] : [])];
  return replaceFile(fs, join(directories.snap, HISTORY_FILE), `${lines.join('\n')}\n`);
}

export async function removeHistory({ fs, directories }: HistoryPlace): Promise<void> {
  const isRemoved = await removeIfPresent(fs, join(directories.snap, HISTORY_FILE));
  if (isRemoved) await fs.syncDirectory(directories.snap);
}
