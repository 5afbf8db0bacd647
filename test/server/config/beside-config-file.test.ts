import { describe, expect, it } from 'vitest';
import { parseServerConfig } from '../../../src/server/config/parse-server-config.js';
import { config, verifyError } from './support.js';

const beside = (argv: string[], environment = {}, file = 'name: m') =>
  parseServerConfig(['--config-file=f', ...argv], environment, () => file);

const ignoredBy = ({ logs }: ReturnType<typeof beside>) =>
  logs.find(({ level, fields }) => level === 'warn' && fields?.ignored)?.fields?.ignored;

describe('flags and variables beside a configuration file', () => {
  it.each([
    ['--follow', ['--follow=127.0.0.1:1', '--follow-prefix=/app/'], {}],
    ['--join, --replace', ['--join=127.0.0.1:1', '--replace=a'], {}],
    ['ETCD_FOLLOW', [], { ETCD_FOLLOW: '127.0.0.1:1' }],
  ])('are refused if they choose the cluster: %s', (names, argv, environment) => {
    expect(verifyError(beside(argv, environment))).toContain(`${names} would be ignored`);
  });

  it('are named in a warning, without their values', () => {
    const environment = { ETCD_JOIN_USER: 'root:secret', ETCD_MAX_WALS: 'x', ETCD_WAL_DIR: '' };
    const parsed = beside(['--backup-to=/b', '--force-new-cluster'], environment);
    expect(config(parsed).backup).toBeUndefined();
    expect(ignoredBy(parsed)).toEqual([
      'ETCD_MAX_WALS',
      '--force-new-cluster',
      'ETCD_JOIN_USER',
      '--backup-to',
    ]);
    expect(JSON.stringify(parsed.logs)).not.toContain('secret');
  });

  it('are accepted in silence if the file says the same', () => {
    const parsed = beside(
      ['--follow=127.0.0.1:1'],
      { ETCD_NAME: 'm' },
      'name: m\nfollow: 127.0.0.1:1',
    );
    expect(config(parsed).follow).toBeDefined();
    expect(ignoredBy(parsed)).toBeUndefined();
  });
});
