import { join } from 'node:path';
import { isErrno } from '../base/platform/errno.js';
import { fileErrorText } from '../base/platform/files/file-error-text.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { ToolError } from '../base/tool-error.js';

const LOG_NAME = 'etcd.log';
/** The data directories, the log and its rotated parts. */
const OWN_FILE = /^(m\d|etcd(-[\dT.-]+)?\.log(\.gz)?)$/;

/** The place for the data and the log of a run, which stay unless they are discarded. */
export interface KeptRun {
  readonly directory: string;
  readonly logFile: string;
  /** Removes what the servers have written. Files that the program has put there stay. */
  discard(): Promise<void>;
}

/** @throws ToolError if the directory cannot be used, or has the files of another run */
export async function keepRunIn(directory: string): Promise<KeptRun> {
  const logFile = join(directory, LOG_NAME);
  const ownFiles = async () =>
    (await nodeFs.readDirectory(directory)).filter((name) => OWN_FILE.test(name));
  const taken = (name: string) =>
    new ToolError(
      'io',
      `${join(directory, name)} exists already; remove the earlier run, or name another directory`,
    );
  let isNew: boolean;
  try {
    isNew = (await nodeFs.stat(directory)) === undefined;
    if (isNew) await nodeFs.makeDirectory(directory, { recursive: true });
    const [earlier] = await ownFiles();
    if (earlier !== undefined) throw taken(earlier);
    // Of two runs that start at once, only one creates the log.
    await (await nodeFs.open(logFile, { write: true, create: true, exclusive: true })).close();
  } catch (error) {
    if (error instanceof ToolError) throw error;
    if (isErrno(error, 'EEXIST')) throw taken(LOG_NAME);
    throw new ToolError('io', fileErrorText('open', directory, error), { cause: error });
  }
  return {
    directory,
    logFile,
    async discard() {
      if ((await nodeFs.stat(directory)) === undefined) return;
      for (const name of await ownFiles()) await nodeFs.removeTree(join(directory, name));
      if (isNew && (await nodeFs.readDirectory(directory)).length === 0)
        await nodeFs.removeTree(directory);
    },
  };
}
