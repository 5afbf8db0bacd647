import { createHash } from 'node:crypto';
import { expect, it, vi } from 'vitest';
import { amendManifest, readManifest } from '../../../src/tools/backup/catalog.js';
import { openJob } from '../../../src/tools/backup/making/job.js';
import { makeBackup } from '../../../src/tools/backup/making/make-backup.js';
import { manifestFile } from '../../../src/tools/stores/file-names.js';
import { StoreError } from '../../../src/tools/stores/store.js';
import { tempDir } from '../../support/temp-dir.js';
import { bboltImage } from '../files/support.js';
import { sourceOf } from './support.js';

it.each([
  [false, 'c', []],
  [true, 'd', [expect.stringContaining('keeps a wrong cluster id: it is locked')]],
])(
  'corrects the cluster id of an imported backup, or warns (manifest locked: %s)',
  async (isLocked, clusterId, expected) => {
    const job = await openJob({
      location: await tempDir(),
      readKeys: async () => undefined,
      compression: 'gzip',
      environment: {},
    });
    const image = bboltImage({ key: [], members: [[Buffer.from('a'), Buffer.from('{"id":10}')]] });
    const source = sourceOf(Buffer.concat([image, createHash('sha256').update(image).digest()]));
    const warnings: string[] = [];
    const backUp = () =>
      makeBackup(job, {
        source: async () => source,
        signal: new AbortController().signal,
        onEvent: (event) => event.kind === 'warning' && warnings.push(event.warning),
        record() {},
      });
    const { store } = job;
    const { name } = (await backUp()).manifest;
    const imported = { dated_by: 'flag', is_id_derived: true } as const;
    await amendManifest(store, name, { clusterId: 'd', imported });
    const create = store.create.bind(store);
    vi.spyOn(store, 'create').mockImplementation(async (file, ...others) => {
      if (isLocked && file === manifestFile(name)) throw new StoreError('it is locked', undefined);
      return create(file, ...others);
    });

    await backUp();
    expect((await readManifest(store, name)).clusterId).toBe(clusterId);
    expect(warnings.filter((text) => text.includes('imported'))).toEqual(expected);
  },
);
