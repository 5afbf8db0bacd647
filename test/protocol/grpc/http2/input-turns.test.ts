import { describe, expect, it, vi } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import {
  BUSY_FRAMES,
  type InputReader,
  InputTurns,
  LONG_TURN,
  REMEMBERED_MILLIS,
  SHORT_TURN,
} from '../../../../src/protocol/grpc/http2/input-turns.js';
import { accountsOf } from '../../../support/accounts.js';
import { call, RawPeer } from '../../../support/raw-http2.js';
import { SAY, startTransport } from './support.js';

describe('the input of connections', () => {
  it('is read at once until the turn is used up, and then a modest client goes first', () => {
    let now = 0;
    const deferred: (() => void)[] = [];
    const turns = new InputTurns({
      monotonicMillis: () => now,
      defer: (run) => deferred.push(run),
    });
    const served: string[] = [];
    const paused = new Set<string>();
    const reader = (name: string, millis: number): InputReader => ({
      account: accountsOf()[0],
      busyUntil: -1,
      read: () => {
        now += millis;
        served.push(name);
        return undefined;
      },
      pause: () => paused.add(name),
      resume: () => paused.delete(name),
    });
    const chunk = Buffer.alloc(1);
    const floods = new Map(['a', 'b', 'c'].map((name) => [name, reader(name, SHORT_TURN.millis)]));
    /** Runs a turn of the event loop. Returns whose input was read. */
    const turn = (): string[] => {
      for (const [name, flood] of floods) if (!paused.has(name)) turns.receive(flood, chunk);
      for (const run of deferred.splice(0)) run();
      return served.splice(0);
    };
    turns.receive(reader('idle', 0), chunk);
    served.length = 0;
    expect(turn()).toEqual(['a', 'b']);
    const rounds = Array.from({ length: 29 }, turn);
    expect(rounds.every((names) => names.length === 1)).toBe(true);
    for (const name of floods.keys()) {
      expect(rounds.flat().filter((each) => each === name).length).toBeGreaterThanOrEqual(9);
    }
    const modest = reader('modest', 0.25);
    turns.receive(modest, chunk);
    expect([...turn(), ...turn(), ...turn()]).toContain('modest');
    expect(paused.has('modest')).toBe(false);
    expect(modest.account.busyMillis).toBe(0.25);
  });

  it('has short turns only while a modest client sends', () => {
    let now = 0;
    const turns = new InputTurns({ monotonicMillis: () => now, defer: () => {} });
    const reader = () => {
      const [account] = accountsOf();
      // Each byte stands for a frame.
      const read = vi.fn<InputReader['read']>(({ length }) => {
        account.frames += length;
        return undefined;
      });
      return { account, busyUntil: -1, read, pause: () => {}, resume: () => {} };
    };
    const [flood, modest] = [reader(), reader()];
    const framesOfFlood = (frames: number) => {
      turns.receive(flood, Buffer.alloc(frames));
      return flood.read.mock.lastCall?.[1];
    };
    expect(framesOfFlood(BUSY_FRAMES)).toBe(LONG_TURN.frames);
    expect(framesOfFlood(1)).toBe(LONG_TURN.frames);
    turns.receive(modest, Buffer.alloc(1));
    expect(framesOfFlood(BUSY_FRAMES)).toBe(SHORT_TURN.frames);
    now += REMEMBERED_MILLIS;
    expect(framesOfFlood(BUSY_FRAMES)).toBe(LONG_TURN.frames);
  });

  it('is interrupted within a chunk, for the call of another connection', async () => {
    let now = 0;
    const served: string[] = [];
    const handle = (request: Buffer): Buffer => {
      now += SHORT_TURN.millis / 100;
      served.push(request.toString());
      return request;
    };
    const transport = startTransport({
      clock: { ...nodeClock, monotonicMillis: () => now },
      methods: [{ path: SAY, kind: 'unary', handle }],
    });
    const [flood, modest] = [new RawPeer(transport).open(), new RawPeer(transport).open()];
    await modest.settle();
    const names = Array.from({ length: 3000 }, (_, i) => String(i));
    flood.send(...names.map((name, i) => call(2 * i + 1, SAY, name)));
    modest.send(call(1, SAY, 'modest'));
    await flood.settle();
    expect(served.indexOf('modest')).toBeLessThanOrEqual(4 * SHORT_TURN.frames);
    expect(served.filter((name) => name !== 'modest')).toEqual(names);
    expect(modest.answer(1).isEnded).toBe(true);
  });
});
