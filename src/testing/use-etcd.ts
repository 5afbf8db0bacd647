import { type StartEtcdOptions, startEtcd, type TestEtcd } from './start-etcd.js';

type AddHook = (hook: () => Promise<void>) => unknown;

/** The functions of a test runner that {@link useEtcd} calls. */
export type TestHooks = { readonly beforeEach: AddHook; readonly afterEach: AddHook } & (
  | { readonly beforeAll: AddHook; readonly afterAll: AddHook }
  | { readonly before: AddHook; readonly after: AddHook }
);

/**
 * Starts a server before the tests of a file and stops it after them. Each test starts with the
 * data that existed before the first test.
 *
 *     import * as vitest from 'vitest';   // or 'node:test' or '@jest/globals'
 *     const etcd = useEtcd(vitest);
 *
 * @param runner the module of the test runner
 * @returns the server; use it only in tests and hooks
 */
export function useEtcd(runner: TestHooks, options: StartEtcdOptions = {}): TestEtcd {
  let etcd: TestEtcd | undefined;
  let hasCheckpoint = false;
  const [before, after] =
    'beforeAll' in runner ? [runner.beforeAll, runner.afterAll] : [runner.before, runner.after];
  before(async () => {
    etcd = await startEtcd(options);
  });
  runner.beforeEach(async () => {
    if (!hasCheckpoint) await etcd?.checkpoint();
    hasCheckpoint = true;
  });
  runner.afterEach(async () => {
    await etcd?.rollback();
  });
  after(async () => {
    await etcd?.stop();
  });
  return new Proxy({} as TestEtcd, {
    get(_target, name) {
      if (etcd === undefined) throw new Error('etcd starts before the first test; use it in tests');
      return Reflect.get(etcd, name);
    },
  });
}
