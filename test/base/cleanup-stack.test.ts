import { describe, expect, it } from 'vitest';
import { CleanupStack } from '../../src/base/cleanup-stack.js';

describe('CleanupStack', () => {
  it('runs each clean-up once, in reverse order, and waits for it before starting the next', async () => {
    const cleanups = new CleanupStack();
    const done: string[] = [];
    cleanups.add(() => done.push('first'));
    cleanups.add(async () => {
      await Promise.resolve();
      done.push('second');
    });
    await Promise.all([cleanups.unwind(), cleanups.unwind()]);
    expect(done).toEqual(['second', 'first']);
  });

  it('runs the remaining clean-ups if one fails, and throws the first error', async () => {
    const cleanups = new CleanupStack();
    const done: string[] = [];
    cleanups.add(() => done.push('last'));
    cleanups.add(() => Promise.reject(new Error('later')));
    cleanups.add(() => {
      throw new Error('earlier');
    });
    await expect(cleanups.unwind()).rejects.toThrow('earlier');
    expect(done).toEqual(['last']);
  });

  it('waits for a resource that is still being opened, and closes it', async () => {
    const cleanups = new CleanupStack();
    const closed: string[] = [];
    let open: (part: string) => void = () => {};
    const opening = new Promise<string>((resolve) => {
      open = resolve;
    });
    const owned = cleanups.own(opening, (part) => closed.push(part));
    const unwound = cleanups.unwind();
    open('part');
    await unwound;
    expect(await owned).toBe('part');
    expect(closed).toEqual(['part']);
  });

  it('does not close a resource that failed to open or was released', async () => {
    const cleanups = new CleanupStack();
    const closed: string[] = [];
    cleanups.add(() => closed.push('released'));
    cleanups.release();
    const owned = cleanups.own(Promise.reject(new Error('in use')), () => closed.push('failed'));
    await expect(owned).rejects.toThrow('in use');
    await cleanups.unwind();
    expect(closed).toEqual([]);
  });
});
