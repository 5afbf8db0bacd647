import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { errorMessage, isError, toError } from '../../src/base/errors.js';

const foreign: unknown = runInNewContext("new TypeError('from another realm')");

describe('thrown values', () => {
  it('isError accepts errors from another global scope', () => {
    expect(foreign).not.toBeInstanceOf(Error);
    expect(isError(foreign)).toBe(true);
    expect(isError({ message: 'no error' })).toBe(false);
  });

  it('errorMessage returns the message of an error, and converts other values to text', () => {
    expect(errorMessage(new Error('full'))).toBe('full');
    expect(errorMessage(foreign)).toBe('from another realm');
    expect(errorMessage('a string')).toBe('a string');
    expect(errorMessage(undefined)).toBe('undefined');
  });

  it('toError converts only values that are not errors', () => {
    expect(toError(foreign)).toBe(foreign);
    expect(toError('a string')).toEqual(new Error('a string'));
  });
});
