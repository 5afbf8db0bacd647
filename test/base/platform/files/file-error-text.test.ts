import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { errnoError } from '../../../../src/base/platform/errno.js';
import { failureText } from '../../../../src/base/platform/files/file-error-text.js';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { tempDir } from '../../../support/temp-dir.js';

describe('failureText', () => {
  it('names the operation, the file, the reason and a remedy for a disk error', () => {
    const refusal = errnoError('ENOSPC', 'write', '/d/member/wal/0.wal');
    const told = 'write /d/member/wal/0.wal: no space left on device (ENOSPC)';
    const remedy = 'free some space, then start the server again';
    expect(failureText(refusal)).toBe(`${told}; ${remedy}`);
    const wrapped = new Error(`wal: write failed: ${refusal.message}`, { cause: refusal });
    expect(failureText(wrapped)).toBe(`wal: write failed: ${told}; ${remedy}`);
    const outer = new Error('the member cannot go on', { cause: wrapped });
    expect(failureText(outer)).toBe(`the member cannot go on: ${told}; ${remedy}`);
    // A worker thread passes on only the message. Formatting it again must not change it.
    expect(failureText(new Error(failureText(refusal), { cause: refusal }))).toBe(
      `${told}; ${remedy}`,
    );
  });

  it('does not change other errors', () => {
    expect(failureText('text')).toBe('text');
    expect(failureText(new Error('plain'))).toBe('plain');
    const refused = Object.assign(new Error('listen EACCES: permission denied 0.0.0.0:80'), {
      code: 'EACCES',
      syscall: 'listen',
      address: '0.0.0.0',
    });
    expect(failureText(refused)).toBe(refused.message);
  });

  it('can name the path, because errors from an open file include its path', async () => {
    const path = join(await tempDir(), 'f');
    const file = await nodeFs.open(path, { write: true, create: true });
    await expect(file.read(0, 1)).rejects.toMatchObject({ code: 'EBADF', path });
    await file.close();
  });
});
