import { gunzipSync } from 'node:zlib';
import { afterEach, describe, expect, it } from 'vitest';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { fields } from '../../support/protobuf-fields.js';

let etcd: TestEtcd | undefined;

afterEach(async () => {
  await etcd?.stop();
  etcd = undefined;
});

async function start(...flags: string[]): Promise<string> {
  etcd = await startEtcd({ flags });
  return `${etcd.url}/debug/pprof`;
}

interface ReadProfile {
  readonly types: string[];
  /** Each sample has the function names of its stack, and its values. */
  readonly samples: { readonly stack: string[]; readonly values: number[] }[];
}

/** Reads a profile in the format of `go tool pprof`. */
async function readProfile(response: Response): Promise<ReadProfile> {
  expect(response.status).toBe(200);
  const profile = fields(gunzipSync(Buffer.from(await response.arrayBuffer())));
  const strings = profile.bytes(6).map(String);
  const text = (index: number): string => strings[index] ?? '';
  const names = new Map(
    profile.bytes(5).map((bytes) => {
      const { number } = fields(bytes);
      return [number(1), text(number(2))];
    }),
  );
  const functions = new Map(
    profile.bytes(4).map((bytes) => {
      const location = fields(bytes);
      const [line = Buffer.alloc(0)] = location.bytes(4);
      return [location.number(1), names.get(fields(line).number(1)) ?? ''];
    }),
  );
  return {
    types: profile.bytes(1).map((bytes) => {
      const { number } = fields(bytes);
      return `${text(number(1))}/${text(number(2))}`;
    }),
    samples: profile.bytes(2).map((bytes) => {
      const sample = fields(bytes);
      const stack = sample.packed(1).map((id) => functions.get(id) ?? '');
      return { stack, values: sample.packed(2) };
    }),
  };
}

function calculateForAWhile(millis: number): number {
  const end = performance.now() + millis;
  let sum = 0;
  while (performance.now() < end) sum += Math.sqrt(sum + 1);
  return sum;
}

describe('--enable-pprof', () => {
  it('shows which functions use the CPU', async () => {
    const url = await start('--enable-pprof');
    const timer = setInterval(() => calculateForAWhile(20), 30);
    const measure = async (): Promise<number> => {
      const { types, samples } = await readProfile(await fetch(`${url}/profile?seconds=1`));
      expect(types).toEqual(['samples/count', 'cpu/nanoseconds']);
      const names = samples.flatMap(({ stack }) => stack);
      expect(names).not.toContain('(idle)');
      // `dispatch` belongs to the profiler itself.
      expect(names).not.toContain('dispatch');
      return samples
        .filter(({ stack }) => stack.includes('calculateForAWhile'))
        .reduce((sum, { values }) => sum + (values[1] ?? 0), 0);
    };
    // On a busy machine, V8 takes few samples while the thread works.
    await expect.poll(measure).toBeGreaterThan(0);
    // However long the request takes, a function cannot have run for longer.
    const asked = process.hrtime.bigint();
    const nanoseconds = await measure();
    expect(nanoseconds).toBeLessThan(Number(process.hrtime.bigint() - asked));
    clearInterval(timer);
  });

  it('shows which functions hold memory', async () => {
    const url = await start('--enable-pprof');
    const kept = keepManyStrings();
    const { types, samples } = await readProfile(await fetch(`${url}/heap?gc=1`));
    expect(types).toEqual(['inuse_space/bytes']);
    const bytes = samples
      .filter(({ stack }) => stack.includes('keepManyStrings'))
      .reduce((sum, { values }) => sum + (values[0] ?? 0), 0);
    expect(bytes).toBeGreaterThan(10e6);
    expect(kept).toHaveLength(300_000);
  });

  it('refuses a second CPU profile while one is running', async () => {
    const url = await start('--enable-pprof');
    const stop = new AbortController();
    const first = fetch(`${url}/profile`, { signal: stop.signal });
    const ended = first.catch(() => 'aborted');
    const second = await isProfiling(url);
    expect(await second.text()).toBe(
      'Could not enable CPU profiling: cpu profiling already in use\n',
    );
    stop.abort();
    expect(await ended).toBe('aborted');
    // Profiling stops early when the client disconnects, so a new profile can start.
    await expect.poll(async () => (await shortProfile(url)).status).toBe(200);
  });

  it('sends the unfinished profile when the server stops', async () => {
    const url = await start('--enable-pprof');
    const answer = fetch(`${url}/profile?seconds=600`);
    await isProfiling(url);
    await etcd?.stop();
    expect((await readProfile(await answer)).types).toEqual(['samples/count', 'cpu/nanoseconds']);
  });

  it('has an index page', async () => {
    const url = await start('--enable-pprof');
    const index = await fetch(url);
    expect(index.url).toBe(`${url}/`);
    expect(await index.text()).toContain('<a href="heap">');
  });

  it('shows the command line', async () => {
    const url = await start('--enable-pprof');
    const answer = await fetch(`${url}/cmdline`);
    expect((await answer.text()).split('\0')).toEqual(process.argv.slice(1));
  });

  it.each([
    { path: 'goroutine', status: 501, text: 'Node.js has no goroutines' },
    { path: 'trace', status: 501, text: 'see profile' },
    { path: 'unknown', status: 404, text: 'Unknown profile' },
    { path: 'profile?seconds=601', status: 400, text: 'at most 600 seconds' },
    { path: 'heap?seconds=1', status: 400, text: 'A heap profile shows one moment' },
  ])('answers $path with $status and a text for go tool pprof', async ({ path, status, text }) => {
    const answer = await fetch(`${await start('--enable-pprof')}/${path}`);
    expect(answer.status).toBe(status);
    expect(answer.headers.get('x-go-pprof')).toBe('1');
    expect(await answer.text()).toContain(text);
  });

  it.each([
    { flags: [], status: 404 },
    { flags: ['--log-level=debug'], status: 200 },
  ])('when omitted, gives status $status with the flags $flags', async ({ flags, status }) => {
    expect((await fetch(`${await start(...flags)}/`)).status).toBe(status);
  });
});

function shortProfile(url: string): Promise<Response> {
  return fetch(`${url}/profile?seconds=0.01`);
}

/** Waits until a profile is running. Returns the response that refuses a second profile. */
async function isProfiling(url: string): Promise<Response> {
  let answer = await shortProfile(url);
  while (answer.status === 200) answer = await shortProfile(url);
  expect(answer.status).toBe(500);
  return answer;
}

function keepManyStrings(): string[][] {
  return Array.from({ length: 300_000 }, (_, index) => [String(index), `${index}!`]);
}
