import { describe, expect, it } from 'vitest';
import { Secret } from '../../../src/base/secret.js';
import { commandLine } from '../../../src/server/config/command-line.js';
import { parseRemoteCluster } from '../../../src/server/config/remote-cluster-settings.js';
import { Settings } from '../../../src/server/config/settings.js';

function parse(flags: Readonly<Record<string, string>>) {
  const settings = new Settings();
  settings.parse(Object.entries(flags).map(([name, value]) => `--${name}=${value}`));
  const cluster = parseRemoteCluster('join', (flag) => settings.get(flag));
  const password = cluster?.password instanceof Secret ? cluster.password.reveal() : undefined;
  return cluster && { ...cluster, password };
}

describe('the settings of a remote cluster', () => {
  it('are absent without endpoints', () => {
    expect(parse({})).toBeUndefined();
  });

  it('take the password from the user or from its own flag', () => {
    const join = 'a:1, https://b:2';
    expect(parse({ join, 'join-user': 'root:p:w' })).toMatchObject({
      endpoints: ['a:1', 'https://b:2'],
      user: 'root',
      password: 'p:w',
    });
    expect(parse({ join, 'join-user': 'a:b', 'join-password': 'c' })).toMatchObject({
      user: 'a:b',
      password: 'c',
    });
  });

  it.each([
    [{ 'join-cacert': 'ca' }, '--join-cacert needs --join'],
    [{ join: 'a' }, 'invalid --join: address a: missing port'],
    [{ join: 'a:1,' }, 'invalid --join'],
    [{ join: 'a:1', 'join-key': 'k' }, 'must be given together'],
    [{ join: 'a:1', 'join-user': 'root' }, 'a login needs'],
    [{ join: 'a:1', 'join-password': 'p' }, 'a login needs'],
  ])('refuse %j', (flags, message) => {
    expect(() => parse(flags)).toThrow(message);
  });

  it('are logged without the password', () => {
    const argv = ['--join-user=root:a', '-join-user', 'root:b', '--join-password', 'c'];
    expect(commandLine(argv).join(' ')).toBe(
      '--join-user=root:*** -join-user root:*** --join-password ***',
    );
  });
});
