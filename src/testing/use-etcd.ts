import { checkOptions } from './check-options.js';
import { Cluster } from './cluster.js';
import { RunningTests } from './running-tests.js';
import { type StartEtcdOptions, type TestEtcd, testEtcdOf } from './start-etcd.js';

type AddHook = (hook: () => Promise<void>) => unknown;

/** `this` in a hook. Only node:test gives it `after` and a name. */
type TestContext = { readonly after?: AddHook; readonly fullName?: string } | undefined;

/** The functions of a test runner that {@link useEtcd} calls. */
export type TestHooks = { readonly beforeEach: AddHook; readonly afterEach: AddHook } & (
  | { readonly beforeAll: AddHook; readonly afterAll: AddHook }
  | { readonly before: AddHook; readonly after: AddHook }
);

/**
 * Starts a server before the tests of a file and stops it after them. After each test, its faults
 * end and its changes are undone; for concurrent tests, after the last of them. What `before` and `beforeAll` hooks write is kept.
 *
 *     import * as vitest from 'vitest';   // or 'node:test' or '@jest/globals'
 *     const etcd = useEtcd(vitest);
 *
 * @param runner the module of the test runner
 * @returns the server; use it only in tests and hooks
 */
export function useEtcd(runner: TestHooks, options: StartEtcdOptions = {}): TestEtcd {
  if (typeof runner?.beforeEach !== 'function')
    throw new TypeError(
      "useEtcd needs the module of the test runner: import * as runner from 'vitest'",
    );
  checkOptions('useEtcd', options);
  let etcd: TestEtcd | undefined;
  let tests: RunningTests | undefined;
  const [before, after] =
    'beforeAll' in runner ? [runner.beforeAll, runner.afterAll] : [runner.before, runner.after];
  before(async () => {
    const cluster = await Cluster.start({ ...options, members: 'standalone' });
    etcd = testEtcdOf(cluster);
    tests = new RunningTests(cluster);
  });
  runner.beforeEach(async function (this: TestContext) {
    // Some releases of node:test omit `afterEach` for a test that skips itself.
    this?.after?.(async () => tests?.end(testOf(this)));
    await tests?.begin(testOf(this));
  });
  runner.afterEach(async function (this: TestContext) {
    await tests?.end(testOf(this));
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

/** Other runners give each hook another `this`, so their tests are only counted. */
function testOf(context: TestContext): TestContext {
  return context?.after === undefined ? undefined : context;
}
