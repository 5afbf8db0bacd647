import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { AgeingLoad, TURN_CYCLES } from '../../bench/ageing/ageing-load.js';
import { descriptors, temporaryFiles } from '../../bench/ageing/measures.js';
import { Site } from '../../bench/ageing/site.js';
import { binaryPath, type Program } from '../support/binary.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { SEED } from '../support/scale.js';
import { tempDir } from '../support/temp-dir.js';

const PROBE = fileURLToPath(new URL('../../bench/ageing/probe.cjs', import.meta.url));

/** A leak grows in every turn. Work in progress and what is loaded once do not. */
const MAX_TURNS = 8;
/** In a turn, each role gets each kind of call this often, and each kind of handshake more often. */
const LEAKED_OBJECTS = 3;
/**
 * Caches that are far from full in so short a run gain some of these in every turn: the headers of
 * a connection, the series of the metrics, and the times and leases of changes.
 */
const CACHED_KINDS =
  /: (Object|Array|ArrayBuffer|DataView|FieldMetadata|(elements|entries) of [\w ]+)$/;
const LEAKED_CACHED_OBJECTS = 1000;

function leastLeak(name: string): number {
  if (/: (descriptors|temporary files)$/.test(name)) return 1;
  return CACHED_KINDS.test(name) ? LEAKED_CACHED_OBJECTS : LEAKED_OBJECTS;
}

/** Adds up the members, because what the leader holds moves between them. */
async function count(site: Site): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  const countIn = async (process: Site['processes'][number]): Promise<void> => {
    const found = {
      ...(await process.ask('objects')),
      descriptors: await descriptors(process, site),
      'temporary files': await temporaryFiles(process, site),
    };
    for (const [kind, number = 0] of Object.entries(found)) {
      const name = `${process.plan.role}: ${kind}`;
      counts.set(name, (counts.get(name) ?? 0) + number);
    }
  };
  await Promise.all(site.processes.map(countIn));
  return counts;
}

test.runIf(process.platform === 'linux')('no long-running program leaks', async () => {
  const program = (name: Program) => ({ command: process.execPath, args: [binaryPath(name)] });
  const site = new Site({
    directory: join(await tempDir(), 'site'),
    etcd: program('etcd'),
    ours: { etcdkit: program('etcdkit'), probe: PROBE },
    generations: 2,
    snapshotCount: 20,
  });
  onTestFinished(() => site.stop());
  await site.start();
  using load = new AgeingLoad(site, SEED, PATIENCE_MILLIS);
  const turn = async (): Promise<Map<string, number>> => {
    await load.chores();
    await Promise.all(Array.from({ length: TURN_CYCLES }, () => load.cycle(1)));
    await load.settle();
    return count(site);
  };

  let before = await turn();
  /** What has grown in every turn so far, and by how much. */
  let suspects: Map<string, number[]> | undefined;
  for (let turns = 0; turns < MAX_TURNS && suspects?.size !== 0; turns++) {
    const after = await turn();
    const grown = new Map<string, number[]>();
    for (const [name, number] of after) {
      const earlier = suspects === undefined ? [] : suspects.get(name);
      const growth = number - (before.get(name) ?? 0);
      if (earlier !== undefined && growth >= leastLeak(name)) grown.set(name, [...earlier, growth]);
    }
    [before, suspects] = [after, grown];
  }
  expect(suspects).toEqual(new Map());
  expect(load.mostlyFailed()).toEqual([]);
});
