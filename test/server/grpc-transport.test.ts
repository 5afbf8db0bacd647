import { once } from 'node:events';
import { connect } from 'node:http2';
import { expect, it } from 'vitest';
import { processServeHost } from '../../src/cli/serve/serve-host.js';
import { runServe } from '../../src/server/serve.js';
import { tempDir } from '../support/temp-dir.js';

const ANY_PORT = 'http://127.0.0.1:0';

/** Returns whether grpc-js answers a call. It is built on node:http2, which adds `date`. */
async function isGrpcJs(address: string): Promise<boolean> {
  const session = connect(`http://${address}`);
  try {
    const call = session.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.Maintenance/Status',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const [headers] = await once(call.end(Buffer.alloc(5)), 'response');
    return 'date' in headers;
  } finally {
    session.destroy();
  }
}

it.each([
  [[], {}, false],
  [['--grpc-transport=grpc-js'], {}, true],
  [[], { ETCD_GRPC_TRANSPORT: 'grpc-js' }, true],
  [['--grpc-transport=builtin'], {}, false],
])('with %j and %j, grpc-js serves: %s', async (flags, environment, expected) => {
  const argv = [
    `--data-dir=${await tempDir()}`,
    `--listen-client-urls=${ANY_PORT}`,
    `--advertise-client-urls=${ANY_PORT}`,
    `--listen-peer-urls=${ANY_PORT}`,
    ...flags,
  ];
  let stop = (): void => {};
  let answer: Promise<boolean> | undefined;
  await runServe(argv, {
    ...processServeHost(),
    environment,
    stderr: () => {},
    onStopSignal: (callback) => {
      stop = () => callback('SIGTERM');
    },
    onServing: ([address = '']) => {
      answer = isGrpcJs(address).finally(stop);
    },
  });
  expect(await answer).toBe(expected);
});
