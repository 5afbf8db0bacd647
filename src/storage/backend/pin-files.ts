import { randomBytes } from 'node:crypto';
import { isErrno } from '../../base/platform/errno.js';
import { ownPidNamespace } from '../../base/platform/process/pid-namespace.js';

/*
 * A tool asks a running server to keep the pages of its database by creating an empty file, named
 * `PID-NAMESPACE-RANDOM`, in a directory beside the database. Before its next commit, the server
 * begins a read transaction and appends `.` and that transaction's number to the name. The
 * transaction lasts at least as long as the file exists. Either side may remove the file.
 */

/** Suffix of the directory. It exists while the database is open for writing. */
export const PINS_SUFFIX = '-pins';

const PIN_NAME = /^(([1-9]\d{0,8})-(\d+)-[0-9a-f]+)(?:\.(\d+))?$/;

export interface PinFile {
  readonly name: string;
  /** The name that the tool gave to the file. */
  readonly id: string;
  readonly pid: number;
  readonly pidNamespace: number;
  /** The number of the commit that the server holds; undefined until it does. */
  readonly transaction: number | undefined;
}

export function newPinId(): string {
  return `${process.pid}-${ownPidNamespace()}-${randomBytes(8).toString('hex')}`;
}

export function grantedName(id: string, transaction: number): string {
  return `${id}.${transaction}`;
}

/** Leaves out the names of other files. */
export function parsePinFiles(names: readonly string[]): PinFile[] {
  return names.flatMap((name) => {
    const [, id, pid, pidNamespace, held] = PIN_NAME.exec(name) ?? [];
    if (id === undefined) return [];
    const transaction = held === undefined ? undefined : Number(held);
    return { name, id, pid: Number(pid), pidNamespace: Number(pidNamespace), transaction };
  });
}

/** Whether the tool is known to have ended. The processes of another container cannot be seen. */
export function hasOwnerEnded({ pid, pidNamespace }: PinFile): boolean {
  if (pidNamespace !== ownPidNamespace()) return false;
  try {
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return isErrno(error, 'ESRCH');
  }
}
