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
    'leads to a tour and a cluster that work',
    async () => {
      const output = await runPage('docs/getting-started.md', shell);
      expect(output).toContain('SUCCESS\n\nOK\n\ngreeting\nhello for the third time\n');
      expect(output).toMatch(/attached keys\(\[here-today\]\)/);
      expect(output).toContain('{"health":"true","reason":""}');
      expect(output).toContain('\nOK\nthere\non all of them\n');
      expect(output).not.toMatch(/Error|not found/);
    },
    PAGE_TIMEOUT_MILLIS,
  );
}
