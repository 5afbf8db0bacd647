import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

/** The folders whose code runs in the process of a user's test. */
const IN_TESTS = /^(client|member|protocol|raft|server|storage|testing)\/.*\.ts$/;
/** Jest replaces all of these. Vitest cannot fake `nextTick`, so only this test would notice. */
const ALWAYS_FAKED = /process\.nextTick\(|\bqueueMicrotask\(|'node:timers/;
const TIMER = /(?<![.#\w])(setTimeout|setInterval|setImmediate)\(/;

it('the server and the client use no timer that a test runner may fake', () => {
  const files = readdirSync('src', { recursive: true, encoding: 'utf8' });
  const faulty = files.filter((path) => {
    if (!IN_TESTS.test(path)) return false;
    const text = readFileSync(`src/${path}`, 'utf8');
    return ALWAYS_FAKED.test(text) || (TIMER.test(text) && !text.includes('/real-timers.js'));
  });
  expect(faulty).toEqual([]);
});
