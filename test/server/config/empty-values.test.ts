import { describe, expect, it } from 'vitest';
import { SERVER_FLAGS } from '../../../src/server/config/flag-table.js';
import { config, parse, parseFile, verifyError } from './support.js';

const OWN_FLAGS = Object.entries(SERVER_FLAGS)
  .filter(([, { since, kind }]) => since === undefined && kind === 'string')
  .map(([name]) => name);

describe('an empty value', () => {
  it('is checked for backups and the audit log', () => {
    expect(OWN_FLAGS).toEqual(
      expect.arrayContaining(['audit-log', 'backup-to', 'backup-recipients-file']),
    );
  });

  it.each(OWN_FLAGS)('is refused for %s, wherever it is set', (name) => {
    expect(parse([`--${name}`, ''])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`-${name}: it must not be empty`),
    });
    const variable = `ETCD_${name.toUpperCase().replaceAll('-', '_')}`;
    expect(verifyError(parse([], { [variable]: '' }))).toContain(`${variable}: it must not be`);
    for (const value of ['', ' ""']) {
      expect(verifyError(parseFile(`name: a\n${name}:${value}\n`))).toContain(
        `${name} in line 2: it must not be empty`,
      );
    }
  });

  it("stands for the default in etcd's own flags", () => {
    const plain = config(parse([]));
    expect(config(parse(['--wal-dir='], { ETCD_CERT_FILE: '' }))).toEqual(plain);
  });
});
