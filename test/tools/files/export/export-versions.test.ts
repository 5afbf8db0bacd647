import { describe, expect, it } from 'vitest';
import { MemoryBackend } from '../../../../src/storage/backend/memory.js';
import { encodeDowngrade } from '../../../../src/storage/downgrade-row.js';
import {
  type ExportTarget,
  exportedVersions,
} from '../../../../src/tools/files/export/exported-versions.js';
import { ManualClock } from '../../../support/manual-clock.js';

interface State {
  readonly members: number;
  readonly cluster: string;
  readonly downgrade?: string;
}

async function decide({ members, cluster, downgrade }: State, target?: ExportTarget) {
  const backend = new MemoryBackend({ clock: new ManualClock() });
  for (let id = 1; id <= members; id++) backend.put('members', `${id}`, Buffer.from('{}'));
  backend.put('cluster', 'clusterVersion', Buffer.from(cluster));
  backend.put('cluster', 'downgrade', Buffer.from(encodeDowngrade(downgrade)));
  if (cluster >= '3.6') backend.put('meta', 'storageVersion', Buffer.from(cluster));
  const versions = exportedVersions(await backend.snapshot(), target);
  return { ...versions, leftOut: [...versions.leftOut].map((row) => row.split('/')[1]).join(' ') };
}

const AT_3_7 = { members: 3, cluster: '3.7.0' };
const DOWNGRADING = { members: 3, cluster: '3.6.0', downgrade: '3.6.0' };

describe('exportedVersions', () => {
  it.each<[State, ExportTarget | undefined, ExportTarget, string, string | undefined]>([
    [AT_3_7, undefined, '3.7', '', undefined],
    [AT_3_7, '3.6', '3.6', 'clusterVersion storageVersion', undefined],
    [AT_3_7, '3.4', '3.4', 'clusterVersion storageVersion term confState', undefined],
    [{ ...AT_3_7, members: 1 }, undefined, '3.5', 'clusterVersion storageVersion', undefined],
    [{ ...AT_3_7, members: 1 }, '3.7', '3.7', '', undefined],
    [DOWNGRADING, undefined, '3.6', '', undefined],
    [{ ...DOWNGRADING, members: 1 }, undefined, '3.6', '', undefined],
    [DOWNGRADING, '3.7', '3.7', '', undefined],
    [DOWNGRADING, '3.5', '3.5', 'clusterVersion downgrade storageVersion', undefined],
    [{ members: 3, cluster: '3.5.0' }, undefined, '3.5', 'storageVersion', '3.5.0'],
    [{ members: 3, cluster: '3.4.0' }, undefined, '3.5', 'storageVersion', '3.4.0'],
    [{ members: 3, cluster: '3.4.0' }, '3.4', '3.4', 'storageVersion term confState', '3.4.0'],
  ])('keeps what the target can read of %j for %s', async (state, wanted, ...expected) => {
    const { target, leftOut, storeVersion } = await decide(state, wanted);
    expect([target, leftOut, storeVersion]).toEqual(expected);
  });

  it('names what the cluster would miss', async () => {
    const nothing = { droppedClusterVersion: undefined, droppedDowngrade: undefined };
    expect(await decide(DOWNGRADING)).toMatchObject(nothing);
    expect(await decide({ ...AT_3_7, members: 1 })).toMatchObject(nothing);
    expect(await decide(DOWNGRADING, '3.5')).toMatchObject({
      droppedClusterVersion: '3.6.0',
      droppedDowngrade: '3.6.0',
    });
  });
});
