import { createServer } from 'node:http';
import { expect, it, onTestFinished } from 'vitest';
import { servesV2Keys } from '../../../src/tools/files/snapshots/v2-keys.js';
import { listenOnLoopback } from '../../support/loopback.js';

const ROOT = '{"node":{"dir":true,"nodes":[{"key":"/service","dir":true}]}}';

it.each([
  ['a directory that cannot be read counts as keys', ROOT, true],
  ['a port that serves no HTTP has none', undefined, false],
])('%s', async (_title, root, expected) => {
  const server = createServer(({ url, socket }, response) => {
    if (url === '/v2/keys/' && root !== undefined) response.end(root);
    else socket.destroy();
  });
  const endpoint = `127.0.0.1:${await listenOnLoopback(server)}`;
  onTestFinished(() => void server.close());
  expect(await servesV2Keys({ endpoint, environment: {} }, '3.5.0')).toBe(expected);
});
