import { execFile } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { binaryPath } from '../support/binary.js';
import { tempDir } from '../support/temp-dir.js';

const ROOT = join(import.meta.dirname, '../..');

/** Metrics of Go's runtime, which etcdkit replaces with metrics of Node.js. */
const OF_GO = /^go_/;

/**
 * Returns the metrics in a file that `scripts/record-metrics.js` wrote, except Go's runtime
 * metrics.
 */
function metricsIn(path: string): string[] {
  return readFileSync(path, 'utf8')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#') && !OF_GO.test(line))
    .sort();
}

it('clusters of one and of three members show the same metrics as etcd 3.7.1, with the same types, labels and buckets', async () => {
  const directory = await tempDir();
  symlinkSync(binaryPath('etcd'), join(directory, 'etcd'));
  const output = join(directory, 'metrics.txt');
  const script = join(ROOT, 'scripts/record-metrics.js');
  await promisify(execFile)(process.execPath, [script, directory, output]);
  const ours = metricsIn(output);
  const recorded = metricsIn(join(ROOT, 'test/fixtures/v3.7.1.metrics.txt'));
  expect(recorded.length).toBeGreaterThan(90);
  expect(recorded.filter((line) => !ours.includes(line))).toEqual([]);
});
