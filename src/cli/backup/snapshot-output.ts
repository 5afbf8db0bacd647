import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isDirectory, isFile } from '../../base/platform/files/path-kinds.js';
import { isReadOnce, isStandardOutput } from '../../base/platform/files/places.js';
import { withWholeFile } from '../../base/platform/files/whole-file.js';
import { shellWord } from '../../base/shell-word.js';
import type { SnapshotDestination } from '../../tools/backup/restore/restore.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';

/** Where `backup restore` writes a snapshot: a new file, a pipe, or standard output. */
interface SnapshotOutput extends SnapshotDestination {
  readonly isStdout: boolean;
}

/** @throws CommandFailure for a terminal, and for an existing file, which may be a newer snapshot */
export async function snapshotOutput(path: string, terminal: Terminal): Promise<SnapshotOutput> {
  if (path === '-' || (await isStandardOutput(path))) {
    if (terminal.outIsTerminal)
      throw badArguments(
        'a snapshot is binary: redirect standard output, or use --to-snapshot FILE',
      );
    return {
      kind: 'snapshot',
      isStdout: true,
      async write(chunks) {
        for await (const chunk of chunks) {
          terminal.out(chunk);
          await terminal.outDrained?.();
        }
      },
    };
  }
  const isNew = !(await isReadOnce(path));
  if (isNew && (isFile(path) || isDirectory(path)))
    throw new CommandFailure(
      ExitCode.Error,
      `${shellWord(path)} exists, and a restore never overwrites a file`,
    );
  return {
    kind: 'snapshot',
    isStdout: false,
    write: (chunks) =>
      withWholeFile(nodeFs, path, { isNew, leavesRoom: true }, async (file) => {
        for await (const chunk of chunks) await file.write([chunk]);
      }),
  };
}
