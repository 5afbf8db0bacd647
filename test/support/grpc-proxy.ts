import { parseArguments } from '../../src/cli/args/flag-set.js';
import { Client } from '../../src/client/client.js';
import GrpcProxyStart from '../../src/commands/grpc-proxy/start.js';
import { type GrpcProxy, startGrpcProxy } from '../../src/server/proxy/grpc-proxy.js';
import type { GrpcProxyFlags } from '../../src/server/proxy/grpc-proxy-flags.js';
import { freePort } from './loopback.js';

/** A gRPC proxy in this process. */
export interface TestProxy extends GrpcProxy {
  /** A client of the proxy. */
  readonly client: Client;
  /** Everything that the proxy has logged. */
  log(): string;
  /** Returns the value of a metric of the proxy. */
  metric(name: string): Promise<number>;
}

/**
 * Starts a gRPC proxy on a free loopback port. By default, the proxy uses `endpoint` as its only
 * endpoint and advertises its own address; `flags` can override both.
 */
export async function startTestProxy(
  endpoint: string,
  ...flags: readonly string[]
): Promise<TestProxy> {
  const own = `127.0.0.1:${await freePort()}`;
  const argv = [
    `--listen-addr=${own}`,
    `--advertise-client-url=${own}`,
    `--endpoints=${endpoint}`,
    ...flags,
  ];
  const parsed = parseArguments(GrpcProxyStart.flags, argv).flags as unknown as GrpcProxyFlags;
  let log = '';
  const write = (text: string): void => {
    log += text;
  };
  const proxy = await startGrpcProxy(parsed, {
    environment: {},
    stdout: write,
    stderr: write,
    stderrIsTerminal: false,
    runtimeVersion: 'node',
  });
  const client = new Client({ endpoints: [proxy.address] });
  return {
    address: proxy.address,
    client,
    log: () => log,
    async metric(name) {
      const text = await (await fetch(`http://${proxy.address}/proxy/metrics`)).text();
      return Number(new RegExp(`^${name} (.*)$`, 'm').exec(text)?.[1]);
    },
    async close() {
      client.close();
      await proxy.close();
    },
  };
}
