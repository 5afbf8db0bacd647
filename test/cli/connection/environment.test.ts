import { describe, expect, it } from 'vitest';
import { variableOf } from '../../../src/base/command-variables.js';
import { boolFlag, valueFlag } from '../../../src/base/flags/declaration.js';
import type { LogFields } from '../../../src/base/logger.js';
import { silentLogger } from '../../../src/base/logger.js';
import {
  applyEnvironment,
  debugLines,
  overruledVariables,
} from '../../../src/cli/connection/environment.js';

const FLAGS = {
  endpoints: valueFlag('strings', '127.0.0.1:2379', 'endpoints'),
  'command-timeout': valueFlag('duration', '5s', 'timeout'),
  cert: valueFlag('string', '', 'certificate'),
  hex: boolFlag('hex'),
};

function apply(environment: Record<string, string>, given: string[] = [], known: string[] = []) {
  const lines: string[] = [];
  const log = (level: string) => (message: string, fields?: LogFields) => {
    lines.push(`${level} ${message.slice(0, 33)} ${fields?.['environment-variable']}`);
  };
  const target = {
    flags: FLAGS,
    values: { endpoints: ['given'], 'command-timeout': 5000, cert: '', hex: false },
    given: new Set(given),
  };
  const logger = { ...silentLogger, warn: log('warn'), fatal: log('fatal') };
  const run = () => applyEnvironment(environment, target, logger, known);
  return { run, lines, target };
}

describe('ETCDCTL_ variables', () => {
  it('are named after their flags', () => {
    expect(variableOf('command-timeout')).toBe('ETCDCTL_COMMAND_TIMEOUT');
  });

  it('set flags that are not on the command line', () => {
    const { run, lines, target } = apply({
      ETCDCTL_ENDPOINTS: 'a,b',
      ETCDCTL_COMMAND_TIMEOUT: '1m',
      ETCDCTL_HEX: '1',
      HOME: '/',
    });
    run();
    expect(target.values).toEqual({
      endpoints: ['a', 'b'],
      'command-timeout': 60_000,
      cert: '',
      hex: true,
    });
    expect([...target.given]).toEqual(['endpoints', 'command-timeout', 'hex']);
    expect(lines).toEqual([]);
  });

  it('are ignored silently if their value is invalid', () => {
    const { run, lines, target } = apply({ ETCDCTL_HEX: 'maybe' });
    run();
    expect(target.values.hex).toBe(false);
    expect(lines).toEqual([]);
  });

  it('cause a warning if they are unknown or empty', () => {
    const { run, lines } = apply(
      { ETCDCTL_API: '3', ETCDCTL_CERT: '', ETCDCTL_WATCH_KEY: 'k' },
      [],
      ['ETCDCTL_WATCH_KEY'],
    );
    run();
    expect(lines).toEqual([
      'warn unrecognized environment variable ETCDCTL_API=3',
      'warn unrecognized environment variable ETCDCTL_CERT=',
    ]);
  });

  it.each(['x', ''])('cause an error if the command line sets the flag too (%j)', (value) => {
    const { run, lines } = apply({ ETCDCTL_ENDPOINTS: value }, ['endpoints']);
    expect(run).toThrow(expect.objectContaining({ exitCode: 1, message: '' }));
    expect(lines).toEqual(['fatal conflicting environment variable  ETCDCTL_ENDPOINTS']);
  });
});

it('etcdkit passes over the variable of a typed flag, and an empty one if a flag names the cluster', () => {
  const overruled = (value: string, ...given: string[]) =>
    overruledVariables({ ETCDCTL_ENDPOINTS: value }, apply({}, given).target);
  expect(overruled('host:2379', 'endpoints')).toEqual(['ETCDCTL_ENDPOINTS']);
  expect(overruled('host:2379', 'context')).toEqual([]);
  expect(overruled('', 'context')).toEqual(['ETCDCTL_ENDPOINTS']);
  // The command would go to the default endpoint, so the warning stays.
  expect(overruled('')).toEqual([]);
});

describe('--debug', () => {
  it('prints every flag as an environment variable', () => {
    const values = { endpoints: ['a', 'b'], 'command-timeout': 90_000, cert: '', hex: true };
    expect(debugLines(values, FLAGS)).toBe(
      'ETCDCTL_CERT=\nETCDCTL_COMMAND_TIMEOUT=1m30s\nETCDCTL_ENDPOINTS=[a,b]\nETCDCTL_HEX=true\n',
    );
  });
});
