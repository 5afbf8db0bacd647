/**
 * Starts our server without the command-line program. It is bundled without minification, so that
 * CPU profiles show the function names. profile-summary.ts finds the source files through
 * esbuild's comments.
 */
import { readFileSync } from 'node:fs';
import type { Logger } from '../../src/base/logger.js';
import { tuneRuntime } from '../../src/base/platform/process/tune-runtime.js';
import { parseServerConfig } from '../../src/server/config/parse-server-config.js';
import { startServer } from '../../src/server/server.js';

const parsed = parseServerConfig(process.argv.slice(2), {}, (path) => readFileSync(path, 'utf8'));
if (parsed.kind === 'exit') {
  console.error(parsed.stderr);
  process.exit(parsed.code);
}

await tuneRuntime();
const quiet = (): void => undefined;
const loud = (message: string, fields?: unknown): void => console.error(message, fields);
const logger: Logger = {
  debug: quiet,
  info: quiet,
  warn: quiet,
  error: loud,
  fatal: loud,
  named: () => logger,
  at: () => logger,
};

const server = await startServer({
  config: parsed.config,
  logger,
  runtimeVersion: `node${process.versions.node}`,
  onFatal: (error) => {
    console.error(error);
    process.exit(1);
  },
});
for (const signal of ['SIGTERM', 'SIGINT'] as const) {
  process.once(signal, () => server.stop().then(() => process.exit()));
}
