import { format, inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { Secret } from '../../src/base/secret.js';

describe.each([['hunter2'], [Buffer.from('hunter2')]])('a secret', (value) => {
  const secret = new Secret(value);

  it('is masked in a template, in JSON and in a log', () => {
    expect(`password ${secret}`).toBe('password ***');
    expect(JSON.stringify({ login: { secret } })).toBe('{"login":{"secret":"***"}}');
    expect(format('%s %j %O', secret, secret, { secret })).toBe('*** "***" { secret: *** }');
    expect(inspect(new Error('refused', { cause: secret }))).toContain('[cause]: ***');
  });

  it('has no property with the value', () => {
    const properties = inspect(secret, { customInspect: false, showHidden: true, depth: null });
    expect(properties).not.toMatch(/hunter2|68 75 6e/);
  });

  it('fails instead of reaching another thread empty', () => {
    expect(() => structuredClone({ secret })).toThrow(/could not be cloned/);
  });

  it('gives its value to the one call for that', () => {
    expect(secret.reveal()).toBe(value);
  });
});
