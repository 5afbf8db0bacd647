import { execa } from 'execa';
import { expect, it } from 'vitest';
import { PAGE_TIMEOUT_MILLIS, runPage } from '../docs/run-blocks.js';

export const isInstalled = async (shell: string): Promise<boolean> =>
  !(await execa(shell, ['-c', 'true'], { reject: false })).failed;

/** Declares the tests that paste the commands of the first two pages into a shell. */
export function testReadmeIn(shell: 'bash' | 'zsh'): void {
  it(
    'has examples that print what they show',
    async () => expect(await runPage('README.md', shell)).toContain('2 keys restored'),
    PAGE_TIMEOUT_MILLIS,
  );

  it(
    'leads to a tour of the four uses that works',
    async () => {
      const output = await runPage('docs/getting-started.md', shell);
      expect(output).toContain('sound, restored and used');
      expect(output).toContain('2 keys restored');
      expect(output).toContain('applied at revision 4');
      expect(output).toContain('/app/color\nred\n');
      expect(output).not.toMatch(/Error|not found/);
    },
    PAGE_TIMEOUT_MILLIS,
  );
}
