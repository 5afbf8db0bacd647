import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { rootCertificates } from 'node:tls';
import { afterAll, describe, expect, it } from 'vitest';
import { runCommandLine } from '../../src/cli/program/main.js';
import Inspect from '../../src/commands/cert/inspect.js';
import { readNamed } from '../../src/protocol/tls/server/certificate-source.js';
import { startEtcd } from '../../src/testing.js';
import { runCommand, sourceDispatcher } from '../support/run-command.js';

const directory = mkdtempSync(join(tmpdir(), 'windows-files-'));
afterAll(() => rmSync(directory, { recursive: true }));

describe.each(['utf8', 'utf16le'] as const)('with a byte order mark and CRLF in %s', (encoding) => {
  const saved = (text: string): Buffer =>
    Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, encoding);

  it('a certificate is read', async () => {
    const pem = `${rootCertificates[0]}\n`;
    const path = join(directory, 'ca.pem');
    writeFileSync(path, pem);
    const plain = await runCommand(Inspect, [path]);
    expect(plain.stdout).not.toBe('');
    writeFileSync(path, saved(pem));
    expect(await runCommand(Inspect, [path])).toEqual(plain);
    expect(`${await readNamed(readFile, path)}`).toBe(pem.replaceAll('\n', '\r\n'));
  });

  it('a transaction is read', async () => {
    const etcd = await startEtcd();
    let output = '';
    const keep = (content: string | Uint8Array): void => {
      output += Buffer.from(content).toString();
    };
    const terminal = {
      environment: { ETCDCTL_ENDPOINTS: etcd.endpoint },
      stdin: Readable.from([saved('version("a") = "0"\n\nput a grün\nget a\n\n\n')]),
      errorIsTerminal: false,
      out: keep,
      error: keep,
    };
    try {
      await runCommandLine(sourceDispatcher('etcdctl'), ['txn'], terminal);
      expect(output).toBe('SUCCESS\n\nOK\n\na\ngrün\n');
    } finally {
      await etcd.stop();
    }
  });
});
