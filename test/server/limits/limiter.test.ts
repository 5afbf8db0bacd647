import { describe, expect, it } from 'vitest';
import { errorMessage } from '../../../src/base/errors.js';
import { ANONYMOUS } from '../../../src/member/auth/caller.js';
import type { ClientAccount } from '../../../src/protocol/grpc/clients/client-account.js';
import { Clients } from '../../../src/protocol/grpc/clients/clients.js';
import type { CallContext } from '../../../src/protocol/grpc/transport.js';
import { RangeRequest } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { LimitedMethods } from '../../../src/server/limits/limited-methods.js';
import { CLOSE_MILLIS, Limiter } from '../../../src/server/limits/limiter.js';
import { parseLimits } from '../../../src/server/limits/parse-limits.js';
import { MAX_QUEUED } from '../../../src/server/limits/ticket.js';
import { LocalStream } from '../../../src/server/services/local-stream.js';
import { ManualClock } from '../../support/manual-clock.js';

const TOO_MANY = 'etcdserver: too many requests';
const STEP_MILLIS = 5;

/** Rules in front of a Range method that answers after `answerMillis`, on a virtual clock. */
function scene(rules: string, { responseBytes = 10, answerMillis = 0 } = {}) {
  const clock = new ManualClock();
  const clients = new Clients({ clock });
  const limiter = new Limiter({ clock, clients, countKeys: () => 0 });
  const setRules = (text: string) => limiter.setRules(parseLimits(Buffer.from(`rules: [${text}]`)));
  setRules(rules);
  clients.onOpen = (account) => limiter.connected(account);
  const limited = new LimitedMethods(limiter, { of: () => ANONYMOUS }, clock);
  const started: { readonly key: string; readonly at: number }[] = [];
  const errors: string[] = [];
  const response = Buffer.alloc(responseBytes);
  const { path } = SERVICES.kv.range;
  const handle = async (request: Buffer) => {
    started.push({ key: RangeRequest.decode(request).key.toString(), at: clock.monotonicMillis() });
    await new Promise<void>((resolve) => clock.setTimer(answerMillis, resolve));
    return response;
  };
  const [method] = limited.wrap([{ path, kind: 'unary', handle }]);
  if (method?.kind !== 'unary') throw new Error('the method has changed its kind');
  const connect = (address = '10.0.0.1:1'): ClientAccount => {
    const destroy = () => clients.close(account);
    const account = clients.open({ address, movedBytes: () => 0, destroy });
    return account;
  };
  const first = connect();
  const never = new AbortController().signal;
  const contextOf = (account: ClientAccount, signal = never): CallContext => {
    const metadata = { get: () => undefined };
    return { method: path, metadata, peer: '', account, deadlineMillis: undefined, signal };
  };
  const get = (key: string, account = first, signal?: AbortSignal): void => {
    const request = RangeRequest.encode(RangeRequest.create({ key: Buffer.from(key) })).finish();
    const call = async () => method.handle(Buffer.from(request), contextOf(account, signal));
    call().catch((error: unknown) => errors.push(errorMessage(error)));
  };
  const run = async (millis: number, each: () => void = () => {}): Promise<void> => {
    for (let passed = 0; passed < millis; passed += STEP_MILLIS) {
      each();
      await new Promise(setImmediate);
      clock.advance(STEP_MILLIS);
      if (passed % 500 === 0) limiter.sweep();
    }
    await new Promise(setImmediate);
  };
  const count = (key: string) => started.filter((each) => each.key === key).length;
  const parts = { clock, limiter, limited, first, contextOf };
  return { ...parts, setRules, connect, get, run, count, started, errors };
}

function expectWithinTenPercent(actual: number, wanted: number): void {
  expect(actual).toBeGreaterThanOrEqual(0.9 * wanted);
  expect(actual).toBeLessThanOrEqual(1.1 * wanted);
}

describe('a rule holds its rate within 10 %', () => {
  it.each([10, 100, 500])('%i requests a second, in every two seconds', async (rate) => {
    const { get, run, started, errors, first } = scene(`{name: a, requests-per-second: ${rate}}`);
    await run(6000, () => {
      for (let more = 0; more < 4; more++) get('k');
    });
    for (const from of [0, 2000, 4000]) {
      const inWindow = started.filter(({ at }) => at >= from && at < from + 2000);
      expectWithinTenPercent(inWindow.length, 2 * rate);
    }
    expect(new Set(errors)).toEqual(new Set([TOO_MANY]));
    expect(first.refusals).toBe(errors.length);
  });

  it('bytes a second, although responses come late and are large', async () => {
    const options = { responseBytes: 200_000, answerMillis: 50 };
    const { get, run, count } = scene('{name: a, bytes-per-second: 1MB}', options);
    for (let burst = 0; burst < 200; burst++) get('k');
    await run(10_000, () => get('k'));
    expectWithinTenPercent(count('k') * 200_000, 10_000_000);
  });

  it('bytes a second of a stream', async () => {
    const { limited, contextOf, first, run } = scene('{name: a, bytes-per-second: 1MB}');
    const { path } = SERVICES.watch.watch;
    const [method] = limited.wrap([
      {
        path,
        kind: 'bidiStream',
        handle(stream) {
          const flood = (): void => {
            while (stream.send(Buffer.alloc(10_000)));
          };
          stream.onDrain(flood);
          flood();
        },
      },
    ]);
    const stream = new LocalStream({ ...contextOf(first), method: path }, undefined);
    if (method?.kind === 'bidiStream') method.handle(stream);
    let bytes = 0;
    const reading = (async () => {
      for await (const message of stream) bytes += message.length;
    })();
    await run(4000);
    stream.close();
    await reading;
    expectWithinTenPercent(bytes, 4_000_000);
  });
});

it('a flood that waits for a narrow rule takes nothing from a wide one', async () => {
  const { get, run, count } = scene(`{name: wide, requests-per-second: 300, concurrent-requests: 9},
    {name: narrow, prefix: /events/, requests-per-second: 20}`);
  await run(3000, () => {
    for (let more = 0; more < 5; more++) get('/events/a');
    get('/leases/a');
  });
  expect(count('/leases/a')).toBe(3000 / STEP_MILLIS);
  expectWithinTenPercent(count('/events/a'), 60);
});

it('requests wait in order for a free place, and not beyond max-wait', async () => {
  const rule = '{name: a, concurrent-requests: 2, max-wait: 150ms}';
  const { get, run, started, errors, first } = scene(rule, { answerMillis: 100 });
  const cancel = new AbortController();
  for (const key of 'abcdef') get(key, first, key === 'c' ? cancel.signal : undefined);
  cancel.abort();
  await run(500);
  expect(started.map(({ key, at }) => `${key}${at}`)).toEqual(['a0', 'b0', 'd100', 'e100']);
  expect(errors).toEqual([expect.stringContaining('canceled'), TOO_MANY]);
});

it('a full queue refuses at once', async () => {
  const { get, run, errors } = scene('{name: a, concurrent-requests: 1}', { answerMillis: 100 });
  for (let sent = 0; sent < MAX_QUEUED + 4; sent++) get('k');
  await run(0);
  expect(errors).toEqual([TOO_MANY, TOO_MANY, TOO_MANY]);
});

it('per address, each host has its own rate', async () => {
  const rule = '{name: a, address: 10.0.0.0/24, per: address, requests-per-second: 50}';
  const { get, run, count, connect } = scene(rule);
  const others = ['10.0.0.1:2', '10.0.0.2:1', '10.0.1.1:1'].map((address) => connect(address));
  await run(2000, () => {
    get('one');
    for (const [at, key] of ['one', 'two', 'free'].entries()) get(key, others[at]);
  });
  expectWithinTenPercent(count('one'), 100);
  expectWithinTenPercent(count('two'), 100);
  expect(count('free')).toBe(400);
});

it('a rule that counts refuses nothing, and predicts what it would refuse', async () => {
  const refused = async (mode: string) => {
    const { get, run, limiter, errors } = scene(
      `{name: a, requests-per-second: 50, mode: ${mode}}`,
    );
    await run(4000, () => get('k'));
    await run(1000);
    return { counted: limiter.rules[0]?.refused ?? 0, failed: errors.length };
  };
  const [tried, enforced] = [await refused('count'), await refused('enforce')];
  expect(tried.failed).toBe(0);
  expect(enforced.counted).toBe(enforced.failed);
  expectWithinTenPercent(tried.counted, enforced.failed);
});

it('a connection too many is refused and closed, and a closed one makes room', async () => {
  const { connect, get, run, count, errors, first, setRules } = scene('');
  const second = connect();
  setRules('{name: a, per: address, connections: 2}');
  const [third, silent, elsewhere] = [connect(), connect(), connect('10.0.0.2:1')];
  for (const account of [first, second, third, elsewhere]) get('k', account);
  await run(CLOSE_MILLIS);
  expect([count('k'), errors]).toEqual([3, [TOO_MANY]]);
  expect([second, third, silent].map(({ isGone }) => isGone)).toEqual([false, true, true]);
  second.link.destroy();
  get('k', connect());
  await run(0);
  expect(count('k')).toBe(4);
});

it('connections that log in do not count as those of one user', () => {
  const { connect, limiter } = scene('{name: a, per: user, connections: 1}');
  const logIn = (user: string) => () => {
    const account = connect();
    for (const name of ['', user]) limiter.requireConnection(limiter.identify(account, name));
  };
  expect(logIn('ann')).not.toThrow();
  expect(logIn('bob')).not.toThrow();
  expect(logIn('bob')).toThrow(TOO_MANY);
});

it('a rule that has not changed keeps its debt when the file changes', async () => {
  const rule = '{name: a, requests-per-second: 0.1, max-wait: 0s}';
  const { get, run, setRules, count } = scene(rule);
  get('k');
  setRules(`{name: b, watchers: 1}, ${rule}`);
  await run(1000, () => get('k'));
  expect(count('k')).toBe(1);
});
