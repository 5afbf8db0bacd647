import { readFileSync } from 'node:fs';
import { onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../src/client/client.js';
import type { TestCluster, TestEtcd } from '../../src/testing.js';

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
