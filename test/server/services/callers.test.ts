import { describe, expect, it } from 'vitest';
import { AuthStore } from '../../../src/member/auth/auth-store.js';
import { Authorizer } from '../../../src/member/auth/authorizer.js';
import { SimpleTokens } from '../../../src/member/auth/simple-tokens.js';
import type { CallContext } from '../../../src/protocol/grpc/transport.js';
import { etcdError } from '../../../src/protocol/proto/errors.js';
import { AuthUserAddRequest } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { Callers, MAX_TOKEN_WAITS } from '../../../src/server/services/callers.js';
import { MemoryBackend } from '../../../src/storage/backend/memory.js';
import { ManualClock } from '../../support/manual-clock.js';
import { seededRandom } from '../../support/seeded-random.js';

const ANONYMOUS = { username: '', authRevision: 0 };
const INVALID = 'etcdserver: invalid auth token';

function setUp({ trustsCertificates = false } = {}) {
  const clock = new ManualClock();
  const tokens = new SimpleTokens({ clock, random: seededRandom(1), ttlMillis: 60_000 });
  const auth = new AuthStore({
    backend: new MemoryBackend(),
    tokens,
    hashPlainPassword: (_name, password) => password,
  });
  auth.restore();
  for (const name of ['root', 'limited']) auth.addUser(AuthUserAddRequest.create({ name }));
  auth.grantRole('root', 'root');
  auth.enable();
  const member = { catchUp: async (): Promise<void> => {} };
  const callers = new Callers({
    auth,
    authorizer: new Authorizer(auth, { get: () => undefined, list: () => [] }),
    tokens,
    catchUp: () => member.catchUp(),
    trustsCertificates,
  });
  return { auth, tokens, member, callers };
}

function context(
  metadata: Readonly<Record<string, string>>,
  commonName?: string,
  signal = new AbortController().signal,
): CallContext {
  const entries = new Map(Object.entries(metadata));
  return {
    method: '/etcdserverpb.KV/Range',
    metadata: { get: (name) => entries.get(name) },
    peer: '127.0.0.1:1',
    commonName,
    deadlineMillis: undefined,
    signal,
  };
}

describe('Callers', () => {
  it('accept a known token at once', () => {
    const { callers, tokens } = setUp();
    const token = tokens.assign('root', 4, 'abc', 9);
    expect(callers.of(context({ token }))).toEqual({ username: 'root', authRevision: 4 });
    expect(callers.of(context({}))).toEqual(ANONYMOUS);
    expect(() => callers.of(context({ token: 'abc' }))).toThrow(INVALID);
  });

  it('check nothing while authentication is off', () => {
    const { callers, auth } = setUp();
    expect(callers.enabled).toBe(true);
    auth.disable();
    expect(callers.enabled).toBe(false);
    expect(callers.of(context({ token: 'nonsense' }))).toEqual(ANONYMOUS);
  });

  it('wait until the log-in that created a token is applied, also under a new leader', async () => {
    const { callers, tokens, member } = setUp();
    member.catchUp = async () => {
      member.catchUp = async () => void tokens.assign('root', 4, 'abc', 12);
      throw etcdError('LeaderChanged');
    };
    const found = callers.of(context({ token: 'abc.12' }));
    expect(await found).toEqual({ username: 'root', authRevision: 4 });
  });

  it('wait for the users and roles that the issuer of a JSON web token had', async () => {
    const { callers, tokens, auth, member } = setUp();
    const caller = { username: 'new', authRevision: auth.revision + 1 };
    tokens.lookup = () => caller;
    member.catchUp = async () => auth.addUser(AuthUserAddRequest.create({ name: 'new' }));
    const found = callers.of(context({ token: 'jwt' }));
    expect(found).toBeInstanceOf(Promise);
    expect(await found).toEqual(caller);
    expect(auth.user('new')).toBeDefined();
    expect(callers.of(context({ token: 'jwt' }))).toEqual(caller);
  });

  it.each([undefined, 'Timeout', 'LeaderChanged'] as const)(
    'refuse a token that stays unknown (failure to catch up: %s)',
    async (failure) => {
      const { callers, member } = setUp();
      if (failure !== undefined) member.catchUp = () => Promise.reject(etcdError(failure));
      await expect(callers.of(context({ token: 'abc.999' }))).rejects.toThrow(INVALID);
    },
  );

  it('limit the number of waiting calls', async () => {
    const { callers, member } = setUp();
    let finish = (): void => {};
    const caughtUp = new Promise<void>((resolve) => {
      finish = resolve;
    });
    member.catchUp = () => caughtUp;
    const bogus = { token: 'abc.99999999999999999999' };
    const waits = Array.from({ length: MAX_TOKEN_WAITS }, () => callers.of(context(bogus)));
    const all = Promise.allSettled(waits);
    await expect(callers.of(context(bogus))).rejects.toThrow(INVALID);
    finish();
    await all;
  });

  it('use the name in a certificate if that is configured and there is no token', async () => {
    const { callers, tokens } = setUp({ trustsCertificates: true });
    const token = tokens.assign('limited', 4, 'abc', 9);
    expect(callers.of(context({}, 'root'))).toEqual({ username: 'root', authRevision: 4 });
    expect(callers.of(context({ token }, 'root'))).toMatchObject({ username: 'limited' });
    await expect(callers.of(context({ token: 'bad.1' }, 'root'))).rejects.toThrow(INVALID);
    // The gateway’s own certificate does not identify the client.
    const gateway = { 'grpcgateway-accept': 'application/json' };
    expect(callers.of(context(gateway, 'root'))).toEqual(ANONYMOUS);
    expect(setUp().callers.of(context({}, 'root'))).toEqual(ANONYMOUS);
  });

  it('can require a known user or an administrator', async () => {
    const { callers, tokens } = setUp();
    const token = tokens.assign('limited', 4, 'abc', 9);
    await expect(callers.known(context({}))).rejects.toThrow('user name is empty');
    expect(await callers.known(context({ token }))).toMatchObject({ username: 'limited' });
    await expect(callers.admin(context({ token }))).rejects.toThrow('permission denied');
    await expect(callers.admin(context({}))).rejects.toThrow('user name is empty');
  });
});
