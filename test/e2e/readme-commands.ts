import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../src/testing.js';
import { runBlocks } from '../docs/run-blocks.js';
import { unmarkedBlocks } from '../docs/shell-blocks.js';
import { tempDir } from '../support/temp-dir.js';

export const isInstalled = async (shell: string): Promise<boolean> =>
  !(await execa(shell, ['-c', 'true'], { reject: false })).failed;

/** Declares the test that pastes the commands of the first two pages into one shell, in order. */
export function testReadmeIn(shell: 'bash' | 'zsh'): void {
  it('has examples that print what they show, and so have the first steps after them', async () => {
    const cwd = await tempDir();
    const etcd = await startEtcd({ storage: { directory: join(cwd, 'default.etcd') } });
    onTestFinished(() => etcd.stop());
    const blocks = ['README.md', 'docs/getting-started.md'].flatMap(unmarkedBlocks);
    const output = await runBlocks(blocks, { cwd, shell, endpoint: etcd.endpoint });
    expect(output).toContain('1 key was taken back');
    expect(output).toContain('applied at revision 4');
    expect(output).toContain('/etcdkit-demo/color\nred\n');
    expect(output).not.toMatch(/Error|not found/);
  });
}
