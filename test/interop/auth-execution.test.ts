import type { ServiceError } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Permission } from '../../src/protocol/proto/gen/authpb/auth.js';
import { type RpcDefinition, type RpcKind, SERVICES } from '../../src/protocol/proto/services.js';
import { AuthCalls, errorName } from '../support/auth-calls.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { scaled } from '../support/scale.js';
import { seededRandom } from '../support/seeded-random.js';
import { startEtcd } from '../support/start-etcd.js';

const { auth, kv } = SERVICES;
/** Number of random requests to each server. */
const REQUESTS = scaled(800);
/** Number of requests between two comparisons of all users and roles. */
const COMPARE_EVERY = 50;

const USERS = ['root', 'u1', 'u2', '', 'none'];
const ROLES = ['root', 'r1', 'r2', 'r3', '', 'none'];
const KEYS = ['a', 'b', 'c', 'd'];
const ENDS = ['', '', '\0', 'b', 'c', 'd', 'e'];
const CALLERS = ['root', 'root', 'root', 'u1', 'u2', undefined];

type Definition = RpcDefinition<never, unknown, RpcKind>;
interface Step {
  readonly definition: Definition;
  readonly request: Readonly<Record<string, unknown>>;
  readonly caller: string | undefined;
}

/** A server under test, with the tokens of its users. */
class Side {
  readonly #calls: AuthCalls;
  readonly #tokens = new Map<string, string>();

  constructor(endpoint: string) {
    this.#calls = new AuthCalls(endpoint);
  }

  close(): void {
    this.#calls.close();
  }

  /** Sends a request. Returns the response without header and keys, or the name of the error. */
  async run({ definition, request, caller }: Step): Promise<string> {
    const token = caller === undefined ? undefined : this.#tokens.get(caller);
    try {
      const response = await this.#calls.call(definition, request as never, token);
      // 3.4 refuses an invalid token even while authentication is disabled, so forget the tokens.
      if (definition.path === auth.authDisable.path) this.#tokens.clear();
      return JSON.stringify({ ...(response as object), header: undefined, kvs: undefined });
    } catch (error) {
      return errorName(error as ServiceError);
    }
  }

  /** Logs in every user again and returns the results. */
  async logIn(): Promise<string[]> {
    const results: string[] = [];
    for (const name of USERS) {
      try {
        const answer = await this.#calls.call(auth.authenticate, { name, password: 'pw' });
        this.#tokens.set(name, answer?.token ?? '');
        results.push(`${name}: ok`);
      } catch (error) {
        this.#tokens.delete(name);
        results.push(`${name}: ${errorName(error as ServiceError)}`);
      }
    }
    return results;
  }

  /** Reads all users and roles as root. */
  async state(): Promise<unknown> {
    const ask = (definition: unknown, request: Readonly<Record<string, unknown>>) =>
      this.run({ definition: definition as Definition, request, caller: 'root' });
    return {
      users: await ask(auth.userList, {}),
      roles: await ask(auth.roleList, {}),
      rolesOf: await Promise.all(USERS.map((name) => ask(auth.userGet, { name }))),
      // 3.4 does not report the permission of the role root.
      permissionsOf: await Promise.all(
        ROLES.filter((role) => role !== 'root').map((role) => ask(auth.roleGet, { role })),
      ),
    };
  }
}

describe.skipIf(!hasRealEtcd)('auth requests', () => {
  it(`have the same results as on a real etcd (${REQUESTS} requests)`, async () => {
    const real = await startRealEtcd();
    onTestFinished(() => real.stop());
    const etcd = await startEtcd();
    onTestFinished(() => etcd.stop());
    const sides = [new Side(real.endpoint), new Side(etcd.endpoint)] as const;
    onTestFinished(() => {
      for (const side of sides) side.close();
    });
    const compare = async <Result>(ask: (side: Side) => Promise<Result>, what: string) => {
      const [theirs, ours] = [await ask(sides[0]), await ask(sides[1])];
      expect(ours, what).toEqual(theirs);
    };
    const next = stepMaker();
    for (let count = 1; count <= REQUESTS; count++) {
      const step = next();
      const what = `${count}: ${step.definition.path} ${JSON.stringify(step.request)}`;
      await compare((side) => side.run(step), `${what} by ${step.caller}`);
      if (count % COMPARE_EVERY > 0) continue;
      await compare((side) => side.logIn(), `log-ins after ${count}`);
      await compare((side) => side.state(), `state after ${count}`);
    }
  });
});

function stepMaker(): () => Step {
  const random = seededRandom(7);
  const pick = <Item>(items: readonly Item[]): Item => items[random.integer(items.length)] as Item;
  const permission = (): Permission => {
    const key = pick(KEYS);
    // Leave out empty ranges: later releases refuse them, but 3.4 grants them.
    const ends = ENDS.filter((end) => end === '' || end === '\0' || end > key);
    return {
      permType: random.integer(3) as Permission['permType'],
      key: Buffer.from(key),
      rangeEnd: Buffer.from(pick(ends)),
    };
  };
  const range = () => ({ key: Buffer.from(pick(KEYS)), rangeEnd: Buffer.from(pick(ENDS)) });
  const makers: (() => readonly [unknown, Readonly<Record<string, unknown>>])[] = [
    () => [auth.userAdd, { name: pick(USERS), password: 'pw' }],
    () => [auth.userAdd, { name: pick(USERS), password: 'pw' }],
    () => [auth.userDelete, { name: pick(USERS) }],
    () => [auth.userChangePassword, { name: pick(USERS), password: 'pw' }],
    () => [auth.userGrantRole, { user: pick(USERS), role: pick(ROLES) }],
    () => [auth.userGrantRole, { user: pick(USERS), role: pick(ROLES) }],
    () => [auth.userGrantRole, { user: 'root', role: 'root' }],
    () => [auth.userRevokeRole, { name: pick(USERS), role: pick(ROLES) }],
    () => [auth.userGet, { name: pick(USERS) }],
    () => [auth.roleAdd, { name: pick(ROLES) }],
    () => [auth.roleAdd, { name: pick(ROLES) }],
    () => [auth.roleDelete, { role: pick(ROLES) }],
    () => [auth.roleGrantPermission, { name: pick(ROLES), perm: permission() }],
    () => [auth.roleGrantPermission, { name: pick(ROLES), perm: permission() }],
    () => [auth.roleGrantPermission, { name: pick(ROLES), perm: permission() }],
    () => [auth.roleRevokePermission, { role: pick(ROLES), ...range() }],
    () => [auth.authEnable, {}],
    () => (random.integer(4) === 0 ? [auth.authDisable, {}] : [auth.userList, {}]),
    () => [kv.range, range()],
    () => [kv.range, range()],
    () => [kv.put, { key: Buffer.from(pick(KEYS)), prevKv: random.integer(2) === 0 }],
    () => [kv.deleteRange, { ...range(), prevKv: random.integer(2) === 0 }],
  ];
  return () => {
    const [definition, request] = pick(makers)();
    return { definition: definition as Definition, request, caller: pick(CALLERS) };
  };
}
