import { type StartEtcdOptions, startEtcd, type TestEtcd } from './start-etcd.js';

type AddHook = (hook: () => Promise<void>) => unknown;

/** `this` in a hook. Only node:test gives it `after`. */
type TestContext = { readonly after?: AddHook } | undefined;

/** The functions of a test runner that {@link useEtcd} calls. */
export type TestHooks = { readonly beforeEach: AddHook; readonly afterEach: AddHook } & (
  | { readonly beforeAll: AddHook; readonly afterAll: AddHook }
  | { readonly before: AddHook; readonly after: AddHook }
);

/**
 * Starts a server before the tests of a file and stops it after them. After each test, its faults
 * end and its changes are undone. What `before` and `beforeAll` hooks write is kept.
 *
 *     import * as vitest from 'vitest';   // or 'node:test' or '@jest/globals'
 *     const etcd = useEtcd(vitest);
 *
 * @param runner the module of the test runner
 * @returns the server; use it only in tests and hooks
 */
export function useEtcd(runner: TestHooks, options: StartEtcdOptions = {}): TestEtcd {
  let etcd: TestEtcd | undefined;
  /** The tests under way: several with subtests or concurrent tests. */
  const running: TestContext[] = [];
  const cleanUp = async (test: TestContext): Promise<void> => {
    running.splice(running.indexOf(test), 1);
    await etcd?.fault('recover');
    await etcd?.rollback();
  };
  const [before, after] =
    'beforeAll' in runner ? [runner.beforeAll, runner.afterAll] : [runner.before, runner.after];
  before(async () => {
    etcd = await startEtcd(options);
  });
  runner.beforeEach(async function (this: TestContext) {
    const isAlone = running.push(this) === 1;
    // Some releases of node:test omit `afterEach` for a test that skips itself.
    this?.after?.(async () => {
      if (running.includes(this)) await cleanUp(this);
    });
    if (isAlone) await etcd?.checkpoint();
  });
  runner.afterEach(function (this: TestContext) {
    return cleanUp(this);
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
