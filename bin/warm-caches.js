/**
 * Runs a few commands, so that they save their compiled code beside the program. Users of a global
 * installation usually can't write to that directory, and every command would start slower.
 *
 * Only code that has run is saved, so the commands need an answer. They get it from a Unix socket
 * in a private directory, which says that there are no keys.
 */
const { execFile } = require('node:child_process');
const { once } = require('node:events');
const { mkdtemp, rm } = require('node:fs/promises');
const { createServer } = require('node:http2');
const { tmpdir } = require('node:os');
const { join } = require('node:path');
const { promisify } = require('node:util');

const TIMEOUT_MILLIS = 10_000;
/** A gRPC message whose only field is a header with revision 1. */
const EMPTY_ANSWER = Buffer.from([0, 0, 0, 0, 4, 0x0a, 2, 0x18, 1]);

exports.warmCaches = async () => {
  const directory = await mkdtemp(join(tmpdir(), 'etcdkit-'));
  const server = createServer().on('stream', answer);
  try {
    const socket = join(directory, 'socket');
    await once(server.listen(socket), 'listening');
    // The user's own settings must not send the commands anywhere else.
    const env = { HOME: directory, ETCDCTL_ENDPOINTS: `unix://${socket}` };
    const run = (program, ...argv) =>
      promisify(execFile)(process.execPath, [join(__dirname, program), ...argv], {
        env,
        timeout: TIMEOUT_MILLIS,
      });
    // One command for each cache: without oclif, with oclif, and the server.
    await run('etcdctl.js', 'get', 'key');
    await run('etcdkit.js', 'ls');
    await run('etcd.js', '--version');
  } finally {
    server.close();
    await rm(directory, { recursive: true, force: true });
  }
};

function answer(stream) {
  // The command reports a broken connection itself.
  stream.on('error', () => {}).resume();
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
  stream.end(EMPTY_ANSWER);
}
