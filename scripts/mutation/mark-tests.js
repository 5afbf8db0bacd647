/** A set-up file for Vitest. It writes each test file's name after the mutants that it reached. */
import { appendFileSync } from 'node:fs';
import { afterAll, beforeAll, expect } from 'vitest';

const file = expect.getState().testPath;
let started;

globalThis.reachedMutants?.clear();
beforeAll(() => {
  started = process.uptime();
});
afterAll(() => {
  const line = JSON.stringify({ file, seconds: process.uptime() - started });
  appendFileSync(process.env.ETCDKIT_REACHED_MUTANTS, `${line}\n`);
});
