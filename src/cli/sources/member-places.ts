/**
 * The flag `--wal-dir` for the commands that take the data directories of several members:
 * `diff`, `doctor`, `salvage` and `pick-survivor`.
 */

import { resolve } from 'node:path';
import { valueFlag } from '../../base/flags/declaration.js';
import { realPathOf } from '../../base/platform/files/ownership.js';
import type { MemberPlace } from '../../tools/replay/examination/member-files.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import { LOCATIONS } from './source-flags.js';

export const WAL_DIRS_FLAG = {
  'wal-dir': valueFlag(
    LOCATIONS,
    '',
    'WAL directory, if it is outside the data directory; with several members, repeat it in their order, or as DATA_DIR=WAL_DIR',
  ),
};

/**
 * Pairs each data directory with its `--wal-dir`. Either every value has the form
 * `DATA_DIR=WAL_DIR`, or there is one plain value for each directory, in the same order.
 * @throws CommandFailure if the values fit neither form, or a directory is given twice
 */
export async function memberPlaces(
  paths: readonly string[],
  logs: readonly string[],
): Promise<MemberPlace[]> {
  const real = await Promise.all(paths.map(realPathOf));
  const twice = paths.find((_, at) => real.indexOf(real[at] ?? '') < at);
  if (twice !== undefined) throw badArguments(`the directory ${twice} is given twice`);
  const named = paths.map((path) => logs.flatMap((log) => walNamedFor(path, log) ?? [])[0]);
  const namedCount = named.filter(Boolean).length;
  const areAllNamed = namedCount >= logs.length;
  const areAllInOrder = namedCount === 0 && logs.length === paths.length;
  if (!areAllNamed && !areAllInOrder) {
    const hint = 'give it once for each, in their order, or as --wal-dir DATA_DIR=WAL_DIR';
    throw new CommandFailure(ExitCode.BadArguments, '--wal-dir needs exactly one data directory', {
      hint,
    });
  }
  return paths.map((dataDirectory, at) => ({
    dataDirectory,
    walDirectory: (namedCount > 0 ? named : logs)[at],
  }));
}

/** Returns the `WAL_DIR` of `DATA_DIR=WAL_DIR`, however that spells the data directory's path. */
function walNamedFor(dataDirectory: string, value: string): string | undefined {
  const separator = [...value.matchAll(/=/g)].find(
    ({ index }) => index > 0 && resolve(value.slice(0, index)) === resolve(dataDirectory),
  );
  return separator && value.slice(separator.index + 1);
}
