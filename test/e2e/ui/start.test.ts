import { expect, it } from 'vitest';
import { refusingAddress } from '../../support/loopback.js';
import { runBinary } from '../../support/run-binary.js';
import { uiForTest } from '../../support/ui.js';
import { server } from '../../tools/cluster/mirror/scene.js';

it('the server of the page does not start on a port in use, or without a source', async () => {
  const { endpoint } = await server();
  const ui = await uiForTest(endpoint);
  const refusing = await refusingAddress();
  const failures = [
    [[endpoint, `--port=${new URL(ui.url).port}`], /the port is in use/],
    [['./missing.db'], /no such file/],
    [[refusing.text, '--command-timeout=500ms'], /deadline exceeded|refused/],
  ] as const;
  try {
    for (const [argv, message] of failures) {
      const { stdout, stderr, exitCode } = await runBinary('etcdkit', ['ui', ...argv]);
      expect([`${stdout}`, stderr]).toEqual(['', expect.stringMatching(message)]);
      expect(exitCode).not.toBe(0);
    }
  } finally {
    refusing.release();
  }
});
