import { readFileSync } from 'node:fs';
import { describe, onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../src/client/client.js';
import { startCluster, startEtcd, type TestCluster, type TestEtcd } from '../../src/testing.js';
import { ALL_RELEASES, describeReleases } from '../support/describe-releases.js';

interface MemberKind {
  readonly startEtcd: typeof startEtcd;
  readonly startCluster: typeof startCluster;
  /** 4 for a real etcd 3.4; undefined for our server. */
  readonly minor: number | undefined;
}

/** Defines a suite for our server, and the same one for each real etcd. */
export function describeMemberKinds(title: string, define: (kind: MemberKind) => void): void {
  const kindOf = (etcd: string, minor?: number): MemberKind => ({
    startEtcd: (options) => startEtcd({ ...options, etcd }),
    startCluster: (options) => startCluster({ ...options, etcd }),
    minor,
  });
  describe(`${title} (etcdkit)`, () => define(kindOf('')));
  describeReleases(title, ALL_RELEASES, ({ etcd, minor }) => define(kindOf(etcd, minor)));
}

/** Stops the server at the end of the test. */
export async function started<Server extends TestEtcd | TestCluster>(
  starting: Promise<Server>,
): Promise<Server> {
  const server = await starting;
  onTestFinished(() => server.stop());
  return server;
}

/** Returns a client with the server's certificates and login, for the rest of the test. */
export function clientOf(
  server: TestEtcd | TestCluster,
  options: Partial<ClientOptions> = {},
): Client {
  const { tls, login } = server;
  const client = new Client({
    endpoints: 'url' in server ? [server.url] : server.members.map(({ url }) => url),
    ...(tls && {
      tls: {
        ca: readFileSync(tls.cacert),
        cert: readFileSync(tls.cert),
        key: readFileSync(tls.key),
      },
    }),
    ...login,
    ...options,
  });
  onTestFinished(() => client.close());
  return client;
}
