import assert from 'node:assert/strict';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeFs as fs } from '../../../src/base/platform/files/node-fs.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import { lastSoundIndex } from '../../../src/storage/offline/log-coverage.js';
import { LogReader } from '../../../src/storage/offline/log-reader.js';
import { appendHash } from '../../../src/storage/snap/snapshot-checksum.js';
import { appliedIndexOf } from '../../../src/tools/files/database/applied-index.js';
import { compactionOf, writeReplayed } from '../../../src/tools/replay/state/replayed-file.js';
import { type Aged, keysAt } from '../../support/aged/aged-directory.js';
import { tempDir } from '../../support/temp-dir.js';
import { differentKeys, keysIn } from './support.js';

export interface AgedBackup {
  readonly path: string;
  readonly text: string;
  /** Whether it is of the member's last stop but one, which two to four rounds of writes follow. */
  readonly isOfDayBefore: boolean;
}

const databaseIn = (directory: string) => join(directory, 'member', 'snap', 'db');

/** Returns a snapshot of the day before, or else one of any entry in the life of a sound member. */
export async function backupOf(aged: Aged, random: Random): Promise<AgedBackup> {
  const { record, members } = aged;
  const stops = [...record.olderCopies.map(({ directory }) => directory), members[0].dataDirectory];
  const path = join(await tempDir(), 'backup.db');
  const isOfDayBefore = random.integer(2) === 0;
  const at = isOfDayBefore ? stops.length - 2 : random.integer(stops.length);
  const index =
    isOfDayBefore || random.integer(4) === 0
      ? undefined
      : await writeBetween(aged, stops, at, path, random);
  if (index === undefined) await copyFile(databaseIn(stops[at] ?? ''), path);
  await appendHash(fs, path);
  const text = index === undefined ? `backup at stop ${at}` : `backup at entry ${index}`;
  return { path, text, isOfDayBefore };
}

/**
 * Writes the state at some entry between a stop and the one before, and checks it against what the
 * clients were told. Returns undefined if no log leads from the one to the other.
 */
async function writeBetween(
  { shape, record, members }: Aged,
  stops: readonly string[],
  at: number,
  path: string,
  random: Random,
): Promise<number | undefined> {
  const isLast = at === stops.length - 1;
  const hasDiverged = shape === 'skipped' || shape === 'repeated';
  if ((isLast && hasDiverged) || (at === 1 && shape === 'restored')) return undefined;
  const base = at === 0 ? undefined : { fs, path: databaseIn(stops[at - 1] ?? '') };
  const from = base ? await appliedIndexOf(fs, base.path) : 0;
  const log = await LogReader.open(fs, isLast ? members[0].walDirectory : (stops[at] ?? ''));
  try {
    const last = Math.min(lastSoundIndex(log.outline, from), log.outline.hardState.commit);
    if (last <= from) return undefined;
    const to = from + 1 + random.integer(last - from);
    const whole = { fs, path: `${path}.whole` };
    const replay = await writeReplayed({ ...whole, base, valueKeys: new Set() }, async (replay) => {
      await log.entries((entry) => assert(replay.apply(entry)), { from: from + 1, to });
      return replay;
    });
    const edit = compactionOf(replay);
    await writeReplayed({ fs, path, base: whole, valueKeys: new Set(), edit }, async () => {});
    assert.deepEqual(
      differentKeys(await keysIn(path), keysAt(record, replay.store.currentRevision)),
      [],
    );
    return to;
  } finally {
    await log.close();
  }
}
