import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import type { Figure } from '../../bench/figures/results.js';
import { hasChromium } from '../support/browser.js';
import { hasRealEtcd } from '../support/real-etcd.js';
import { REAL_ETCD } from '../support/real-programs.js';
import { tempDir } from '../support/temp-dir.js';

const RUN = fileURLToPath(new URL('../../bench/run.js', import.meta.url));

describe.skipIf(!hasRealEtcd)('npm run bench', () => {
  test('maintains a database of Kubernetes’ objects on our server', async () => {
    const directory = await tempDir();
    const json = join(directory, 'figures.json');
    const args = ['--only=large', '--gigabytes=0.005', '--runs=1', '--server=ours', '--json', json];
    execFileSync(process.execPath, [RUN, ...args, '--dir', directory], { stdio: 'pipe' });
    const { figures }: { figures: Figure[] } = JSON.parse(readFileSync(json, 'utf8'));
    expect(figures.map(({ title }) => title)).toContain("a new member's catch-up");
    for (const { title, values } of figures) expect(values.ours, title).toBeGreaterThan(0);
    expect(readdirSync(directory)).toEqual(['figures.json']);
  });

  test('measures what the chosen commands cost etcd', async () => {
    const directory = await tempDir();
    const json = join(directory, 'figures.json');
    const args = ['--only=footprint', '--objects=300', '--rows=diff', '--runs=1', '--json', json];
    execFileSync(process.execPath, [RUN, ...args, '--etcd', REAL_ETCD, '--dir', directory], {
      stdio: 'pipe',
    });
    const { figures }: { figures: Figure[] } = JSON.parse(readFileSync(json, 'utf8'));
    const rows = figures.filter(({ unit }) => unit === 'snapshots');
    expect(rows.map(({ title }) => title)).toEqual(['etcdctl snapshot save', 'diff --rev']);
    for (const { title, values } of rows) expect(values.ours, title).toBeGreaterThan(0);
  });

  test.skipIf(!hasChromium)('measures what an open page costs etcd', async () => {
    const directory = await tempDir();
    const json = join(directory, 'figures.json');
    const args = ['--only=open-page', '--megabytes=2', '--minutes=0.1', '--runs=1', '--json', json];
    execFileSync(process.execPath, [RUN, ...args, '--etcd', REAL_ETCD, '--dir', directory], {
      stdio: 'pipe',
    });
    const { figures }: { figures: Figure[] } = JSON.parse(readFileSync(json, 'utf8'));
    const [snapshot, page] = figures.filter(({ unit }) => unit === 'MB');
    expect(snapshot?.values.ours).toBeGreaterThan(1);
    expect(page?.values.ours).toBeGreaterThan(0);
  });

  test('gets the same answers from a snapshot as from etcd, and keeps the data if asked', async () => {
    const directory = await tempDir();
    const [json, kept] = [join(directory, 'figures.json'), join(directory, 'kept')];
    const args = ['--only=questions', '--size=1', '--shapes=flat', '--runs=1', '--json', json];
    const places = ['--etcd', REAL_ETCD, '--dir', directory, '--keep', kept];
    execFileSync(process.execPath, [RUN, ...args, ...places], { stdio: 'pipe' });
    const { figures }: { figures: Figure[] } = JSON.parse(readFileSync(json, 'utf8'));
    expect(figures).toHaveLength(10);
    for (const { title, ratio } of figures) expect(ratio, title).toBeGreaterThan(0);
    expect(readdirSync(kept)).toEqual(['questions-flat-1']);
  });

  test('gets whole answers from its simulated stores', async () => {
    const directory = await tempDir();
    const json = join(directory, 'figures.json');
    const args = ['--only=past,fortnight', '--many-keys=10000', '--runs=1', '--json', json];
    execFileSync(process.execPath, [RUN, ...args, '--etcd', REAL_ETCD, '--dir', directory], {
      stdio: 'pipe',
    });
    const { figures }: { figures: Figure[] } = JSON.parse(readFileSync(json, 'utf8'));
    expect(new Set(figures.map(({ workload }) => workload))).toEqual(
      new Set(['past', 'fortnight']),
    );
  });

  test('refuses a profile unless only etcdkit is measured', () => {
    expect(() =>
      execFileSync(process.execPath, [RUN, '--profile', 'x', '--server', 'both'], {
        stdio: 'pipe',
      }),
    ).toThrow('--profile needs --server ours');
  });

  test('reports an unknown workload by name', () => {
    expect(() =>
      execFileSync(process.execPath, [RUN, '--only', 'puts'], { stdio: 'pipe', encoding: 'utf8' }),
    ).toThrow('no workload puts');
  });
});
