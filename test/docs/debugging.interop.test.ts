import { describe, expect, it, onTestFinished } from 'vitest';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { startEtcd } from '../support/start-etcd.js';
import { runBlocks } from './run-blocks.js';
import { type Block, shellBlocks, unmarkedBlocks } from './shell-blocks.js';

const GUIDE = 'docs/debugging.md';

async function runOnRealEtcd(blocks: readonly Block[]): Promise<string> {
  const etcd = await startRealEtcd();
  onTestFinished(() => etcd.stop());
  return runBlocks(blocks, { endpoint: etcd.endpoint });
}

const setUpAnd = (heading: string): Block[] => [
  ...shellBlocks(GUIDE, 'Debug'),
  ...shellBlocks(GUIDE, heading),
];

describe.skipIf(!hasRealEtcd)('a real etcd', () => {
  it.each([GUIDE, 'docs/getting-data-back.md', 'docs/reference/actions.md'])(
    'prints what %s shows',
    async (page) => {
      await runOnRealEtcd(unmarkedBlocks(page));
    },
  );

  it('answers the first question of the guide', async () => {
    await runOnRealEtcd(setUpAnd('See what changed'));
  });

  it('refuses the question by time', async () => {
    await expect(runOnRealEtcd(setUpAnd('Ask by time'))).rejects.toThrow('has no times');
  });
});

it('an etcdkit member answers the question by time', async () => {
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  await runBlocks(setUpAnd('Ask by time'), { endpoint: etcd.endpoint });
});
