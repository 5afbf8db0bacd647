import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { readInventory } from '../../src/tools/backup/inventory.js';
import { parseSegment } from '../../src/tools/backup/segments/segment.js';
import { indexedFile } from '../../src/tools/backup/segments/segment-index.js';
import { backupOf } from '../../src/tools/stores/file-names.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import type { StoredFile } from '../../src/tools/stores/store.js';
import type { Figure } from '../figures/results.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProcess } from '../harness/server-process.js';
import { BUCKET_KEYS, withSlowBucket } from '../harness/slow-bucket.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';
import { firstView } from '../harness/ui-first-view.js';
import {
  figure,
  MAX_MEGABYTES,
  requireAnswer,
  restoreByHand,
  saveTemplate,
  writeRecentChanges,
} from './past-steps.js';
import { DELETED_KEY, SimulatedCluster } from './past-store.js';
import { bytesOf, storeSizeFigures } from './store-size-bench.js';

const LIFE = { days: 14, changesPerObject: 100, deletesAt: 0.3 };
/** With the default of `--many-keys`, these make 200 MB of keys and five million changes. */
const OBJECTS_PER_KEY = 0.1;
const CHANGES_PER_KEY = 5;
const MAX_FETCHED_PERCENT = 5;
const MAX_INDEX_PERCENT = 15;

/** Measures questions about two weeks of encrypted changes in a distant bucket. */
export async function measureFortnight(
  parts: BenchParts,
  server: ServerProcess,
  root: string,
): Promise<Figure[]> {
  const { manyKeys, runs } = parts.options;
  const [template, snapshot, backups] = [
    join(root, 'empty.db'),
    join(root, 'state.db'),
    join(root, 'backups'),
  ];
  const clusterId = await saveTemplate(parts, server, template);
  const identity = await generateX25519Identity();
  writeFileSync(join(root, 'key'), identity);
  const keys = { recipients: [await identityToRecipient(identity)] };
  const store = await openStore(backups);
  await store.prepare();
  const changes = CHANGES_PER_KEY * manyKeys;
  const cluster = new SimulatedCluster(OBJECTS_PER_KEY * manyKeys, changes, template, {
    ...LIFE,
    keys,
  });
  await cluster.follow(store, clusterId);
  const { files } = await readInventory(store);

  await cluster.save(snapshot);
  await runTool({ command: 'zstd', args: ['--rm'] }, [snapshot]);
  const byHand = await restoreByHand(parts, server, `${snapshot}.zst`, snapshot);
  rmSync(`${snapshot}.zst`);
  // The last run of the baseline has left the cluster's present state in the data directory.
  await server.start();
  const endpoint = `127.0.0.1:${server.port}`;
  await writeRecentChanges(endpoint);

  /** Returns a revision that has changed a ConfigMap, about some days ago. */
  const revisionOf = (days: number): number =>
    Math.floor((cluster.revision - (days / LIFE.days) * changes) / LIFE.changesPerObject) *
    LIFE.changesPerObject;
  const [key, recent] = [cluster.keyOf(revisionOf(7)), revisionOf(0.25)];
  const namespace = `--namespace=${cluster.namespaceOf(recent)}`;
  const questions: [title: string, words?: string[], answer?: string][] = [
    ['history of a key over 14 days', ['history', key], 'release'],
    ['undelete of a key, dry run', ['undelete', DELETED_KEY, '--dry-run'], 'deleted'],
    ['get of a key ten days ago', ['get', key, '--time=10d'], 'release'],
    ['history of a namespace over a day', ['history', namespace, '--since=1d']],
    [
      'plan of a revert of one change there',
      ['revert', namespace, `--rev=${recent}`, '--overwrite', '--dry-run'],
    ],
    ['start of ui and its view of 14 days'],
  ];
  const changeBytes = bytesOf(files.filter((file) => parseSegment(file)));
  const indexBytes = bytesOf(files.filter(({ name }) => indexedFile(name)));
  const figures = [
    figure('indexes, beside the stored changes', '%', { ceiling: MAX_INDEX_PERCENT }, [
      (100 * indexBytes) / changeBytes,
    ]),
  ];
  const program = parts.tool('ours', 'etcdkit');
  const file = `--contexts-file=${join(root, 'contexts.yaml')}`;
  const flags = [file, '--context=prod', '--command-timeout=10m'];
  await withSlowBucket(backups, async (bucket) => {
    const places = [`--endpoints=${endpoint}`, `--backups=${bucket.location}`];
    await runTool(program, [
      'context',
      'set',
      'prod',
      file,
      ...places,
      `--identity=${join(root, 'key')}`,
    ]);
    const environment = BUCKET_KEYS;
    for (const [title, words, answer] of questions) {
      await parts.pause();
      if (words)
        await requireAnswer(program.command, [...program.args, ...words, ...flags], {
          ...(answer && { answer }),
          environment,
        });
      const some: ToolRun[] = [];
      while (some.length < runs) {
        bucket.fetched.length = 0;
        some.push(
          await (words
            ? runTool(program, [...words, ...flags], environment)
            : firstView(program, flags, { query: '?from=14d', environment })),
        );
      }
      const fetched = bucket.fetched.flatMap(
        (name) => files.find((each) => each.name === name) ?? [],
      );
      const isBackup = ({ name }: StoredFile) => backupOf(name) !== undefined;
      const fullBackups = fetched.filter((each) => isBackup(each) && !each.name.endsWith('.json'));
      const percent = (100 * bytesOf(fetched.filter((each) => !isBackup(each)))) / changeBytes;
      figures.push(
        figure(
          `${title}, beside a restore`,
          's',
          { most: 1 },
          some.map((run) => run.seconds),
          byHand,
        ),
        figure(
          '  peak memory',
          'MB',
          { ceiling: MAX_MEGABYTES },
          some.map(({ peak }) => peak / 1e6),
        ),
        figure('  full backups fetched', 'files', { ceiling: 1 }, [fullBackups.length]),
        figure('  stored changes fetched', '%', { ceiling: MAX_FETCHED_PERCENT }, [percent]),
      );
    }
  });
  figures.push(...(await storeSizeFigures(root, keys)));
  return figures.map((each) => ({ ...each, workload: 'fortnight' }));
}
