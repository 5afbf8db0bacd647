import type { TestAuthority } from '../../support/certificates.js';
import { freePort } from '../../support/loopback.js';
import { type RealEtcd, type RealEtcdOptions, startRealEtcd } from '../../support/real-etcd.js';
import { until } from '../../support/until.js';
import { SAME_IDS } from '../compare.js';
import type { GatewayServer } from './play.js';

export interface StartedGateway extends GatewayServer {
  readonly etcd: RealEtcd;
}

/**
 * Starts a server with a plaintext and a TLS listener and waits until it knows the version of its
 * cluster. All servers have the same ids and URLs in their answers.
 * @param program if undefined, the real etcd is started
 */
export async function startGateway(
  authority: TestAuthority,
  program: RealEtcdOptions['program'],
): Promise<StartedGateway> {
  const name = program === undefined ? 'real' : 'ours';
  const { certFile, keyFile } = authority.issue(`${name}-server`);
  const ports = { client: await freePort(), peer: await freePort() };
  const plain = `http://127.0.0.1:${ports.client}`;
  const secure = `https://127.0.0.1:${await freePort()}`;
  const etcd = await startRealEtcd({
    ...(program === undefined ? {} : { program }),
    ports,
    flags: [
      ...SAME_IDS,
      // etcd's gateway sends its calls to this listener, and answers some of them differently if
      // the listener uses TLS.
      `--listen-client-urls=http://127.0.0.1:${await freePort()}`,
      `--listen-client-http-urls=${plain},${secure}`,
      '--advertise-client-urls=http://127.0.0.1:2379',
      `--cert-file=${certFile}`,
      `--key-file=${keyFile}`,
      `--trusted-ca-file=${authority.caFile}`,
      '--client-cert-auth',
      '--unsafe-no-fsync',
    ],
  });
  await until('the version of the cluster is known', async () => {
    const response = await fetch(`${plain}/version`);
    return !(await response.text()).includes('not_decided');
  });
  return {
    etcd,
    http: plain,
    https: secure,
    certificates: {
      bare: authority.issue(`${name}-bare`),
      named: authority.issue(`${name}-named`, { commonName: 'alice' }),
    },
  };
}
