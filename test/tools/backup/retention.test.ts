import { describe, expect, it } from 'vitest';
import type { CatalogEntry } from '../../../src/tools/backup/catalog.js';
import { type Manifest, ManifestError } from '../../../src/tools/backup/manifest.js';
import { type KeepRule, parseKeepRules } from '../../../src/tools/backup/retention/policy.js';
import { backupName } from '../../../src/tools/stores/file-names.js';
import { expiredBackups } from './support.js';

const MINUTE = 60 * 1000;
const DAY = 24 * 60 * MINUTE;
const START = Date.UTC(2026, 0, 1);

/** Returns an entry with only the fields that the retention rules use. */
function entry(millis: number, verification: Manifest['verification'] = {}): CatalogEntry {
  const name = backupName(millis);
  const startedAt = new Date(millis).toISOString();
  return {
    name,
    file: '',
    manifest: { name, startedAt, clusterId: 'c', verification } as Manifest,
  };
}

function rules(text: string): readonly KeepRule[] {
  return parseKeepRules(text) ?? [];
}

/** Returns the names of the backups that are kept. */
function kept(catalog: readonly CatalogEntry[], text: string): string[] {
  const expired = new Set(expiredBackups(catalog, rules(text)).map(({ name }) => name));
  return catalog.map(({ name }) => name).filter((name) => !expired.has(name));
}

describe('parseKeepRules', () => {
  it.each(['', '1h', '1h:0', '0h:1', '1s:5', '1h:24,', '-1h:3', '1h:x'])('refuses "%s"', (text) => {
    expect(parseKeepRules(text)).toBeUndefined();
  });
});

describe('expiredBackups', () => {
  it('thins out two years of backups', () => {
    const count = (2 * 365 * DAY) / (10 * MINUTE);
    const catalog = Array.from({ length: count }, (_, at) => entry(START + at * 10 * MINUTE));
    const names = kept(catalog, '10min:12,1h:24,1d:14,1w:13,1M:24');
    expect(names).toHaveLength(79);
    expect(names.at(-1)).toBe(catalog.at(-1)?.name);
    expect(names[0]).toBe('2026-01-31T23-50-00.000Z');
  });

  it('keeps the same backups whether it runs after each backup or once at the end', () => {
    const text = '10min:3,1h:4,1d:3';
    const all = Array.from({ length: 1000 }, (_, at) => entry(START + at * 10 * MINUTE));
    let catalog: CatalogEntry[] = [];
    for (const next of all) {
      const names = kept([...catalog, next], text);
      catalog = [...catalog, next].filter(({ name }) => names.includes(name));
    }
    expect(catalog.map(({ name }) => name)).toEqual(kept(all, text));
  });

  it('counts only intervals with backups, so a pause removes nothing', () => {
    const days = [0, 1, 2, 300].map((day) => entry(START + day * DAY));
    expect(kept(days, '1d:4')).toHaveLength(4);
  });

  it('keeps the last verified backup and the last drilled backup', () => {
    const verifiedAt = '2026-01-01T00:00:00.000Z';
    const catalog = [
      entry(START, { verifiedAt, drilledAt: verifiedAt }),
      entry(START + DAY, { verifiedAt }),
      entry(START + 2 * DAY),
      entry(START + 3 * DAY),
    ];
    expect(kept(catalog, '1d:1')).toEqual([0, 1, 3].map((at) => catalog[at]?.name));
  });

  it('keeps damaged backups, and does not count them towards the limits', () => {
    const catalog = [
      entry(START),
      entry(START + DAY, { problem: 'cut' }),
      { name: backupName(START + 2 * DAY), file: '', manifest: new ManifestError('damaged') },
    ];
    expect(kept(catalog, '1d:1')).toEqual(catalog.map(({ name }) => name));
  });
});
