import type { Fs } from '../../../base/platform/files/fs.js';
import {
  factsOf,
  isUnusable,
  type StoredFacts,
} from '../../../member/replay/outcomes/stored-facts.js';
import type { Database } from '../../../storage/offline/database.js';
import {
  DatabaseNotFoundError,
  databasePath,
  openDatabase,
} from '../../files/database/database.js';

/** Maximum number of attempts to read a running member's database between two of its commits. */
const MAX_LOOKS = 5;

/** Returns the facts of a database, or why there are none. The member may be running. */
export async function readStoredFacts(
  fs: Fs,
  path: string,
  walDirectory?: string,
): Promise<StoredFacts | string> {
  let problem = 'the member keeps changing it';
  for (let look = 0; look < MAX_LOOKS; look++) {
    let database: Database | undefined;
    try {
      database = await openDatabase(fs, await databasePath(fs, path, walDirectory));
      const facts = await factsOf(database);
      if (!(await database.isChanged())) return facts;
    } catch (error) {
      if (!isUnusable(error) && !(error instanceof DatabaseNotFoundError)) throw error;
      if (error.message === problem) break;
      problem = error.message;
    } finally {
      await database?.close();
    }
  }
  return problem;
}
