import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { tempDir } from '../support/temp-dir.js';

const lock = JSON.parse(readFileSync('package-lock.json', 'utf8')).packages;
const versionOf = (name: string): string => lock[`node_modules/${name}`].version;

/** Runs the audit against a registry with an advisory for each of some packages, or a broken one. */
async function audit(vulnerable: readonly string[] | 'broken') {
  const server = createServer((request, response) => {
    request.resume();
    response.setHeader('content-type', 'application/json');
    if (vulnerable === 'broken' || !request.url?.endsWith('/advisories/bulk')) {
      response.writeHead(404).end('{}');
      return;
    }
    const advisory = { title: 'A flaw', url: 'about:blank', severity: 'high' };
    const advisories = vulnerable.map((name, at) => [
      name,
      [{ ...advisory, id: at + 1, vulnerable_versions: versionOf(name) }],
    ]);
    response.end(JSON.stringify(Object.fromEntries(advisories)));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const env = {
    npm_config_registry: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    npm_config_noproxy: '127.0.0.1',
    npm_config_cache: await tempDir(),
    npm_config_update_notifier: 'false',
  };
  return execa(process.execPath, ['scripts/audit.js'], { env, reject: false });
}

it('the audit reports bundled and installed packages, but no tool of the tests', async () => {
  const { exitCode, stdout } = await audit(['yaml', 'cli-table3', 'fast-check']);
  expect(stdout.split('\n').sort()).toEqual([
    `cli-table3@${versionOf('cli-table3')}: high: A flaw about:blank`,
    `yaml@${versionOf('yaml')}: high: A flaw about:blank`,
  ]);
  expect(exitCode).toBe(1);
  expect((await audit(['fast-check'])).exitCode).toBe(0);
});

it('the audit fails if the registry gives no answer', async () => {
  const { exitCode, stderr } = await audit('broken');
  expect(stderr).toContain('npm audit has failed');
  expect(exitCode).toBe(1);
});
