import { describe, expect, it } from 'vitest';
import { parseServerConfig } from '../../../src/server/config/parse-server-config.js';
import { errorOfFile } from '../../../src/server/config/refusals.js';
import { config, verifyError } from './support.js';

const withFile = (file: string, argv: string[] = [], environment = {}) =>
  parseServerConfig(['--config-file=f', ...argv], environment, () => file);

function listsOf(parsed: ReturnType<typeof withFile>): string[] {
  const { clientTls, peerTls } = config(parsed);
  return [clientTls.crlFile, peerTls.crlFile];
}

describe('a revocation list with a configuration file', () => {
  it.each([
    'ClientTLSInfo:\n  CRLFile: /c\nPeerTLSInfo: {CRLFile: /p}',
    'clienttlsinfo:\n  crlfile: /c\npeerTLSInfo: {crlFile: /p}',
  ])('is read from the keys that etcd reads: %j', (file) => {
    expect(listsOf(withFile(file))).toEqual(['/c', '/p']);
  });

  it.each([
    ['client-crl-file: /c', 'client-crl-file in line 1', 'Client'],
    ['peer-crl-file: /p', 'peer-crl-file in line 1', 'Peer'],
    ['client-transport-security:\n  crl-file: /c', 'security.crl-file in line 2', 'Client'],
    ['peer-transport-security:\n  client-crl-file: /p', 'client-crl-file in line 2', 'Peer'],
    ['ClientTLSInfo:\nCRLFile: /c', 'CRLFile in line 2', 'Client'],
    ['ClientTLSInfo: {CRLFile: /c}\npeer-crl-file: /c', 'peer-crl-file in line 2', 'Peer'],
  ])('is refused in a key that etcd ignores: %j', (file, place, side) => {
    const error = verifyError(withFile(file));
    expect(error).toContain(`${place} would be ignored`);
    expect(error).toContain(`"${side}TLSInfo: {CRLFile: PATH}"`);
  });

  it.each([
    ['--client-crl-file', ['--client-crl-file=/c'], {}],
    ['--peer-crl-file', ['--peer-crl-file=/p'], {}],
    ['ETCD_CLIENT_CRL_FILE', [], { ETCD_CLIENT_CRL_FILE: '/c' }],
    ['ETCD_PEER_CRL_FILE', [], { ETCD_PEER_CRL_FILE: '/p' }],
  ])('is refused in %s', (name, argv, environment) => {
    const error = verifyError(withFile('name: m', argv, environment));
    expect(error).toContain(`${name} would be ignored, and revoked certificates accepted`);
  });

  it('may be repeated in places without effect, or be empty there', () => {
    const file = "ClientTLSInfo: {CRLFile: /c}\nclient-crl-file: /c\npeer-crl-file: ''\ncrl-file:";
    const parsed = withFile(file, ['--client-crl-file=/c'], { ETCD_CLIENT_CRL_FILE: '/c' });
    expect(listsOf(parsed)).toEqual(['/c', '']);
  });

  it('is not blamed for a failed start of etcd', () => {
    const file = Buffer.from('client-crl-file: /c');
    expect(
      errorOfFile(file, { hasKey: () => true, acceptsEmptyPeerSection: true }),
    ).toBeUndefined();
    expect(errorOfFile(file, undefined)?.text).toContain('would be ignored');
  });
});
