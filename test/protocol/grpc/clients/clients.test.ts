import { describe, expect, it } from 'vitest';
import type { ClientAccount } from '../../../../src/protocol/grpc/clients/client-account.js';
import {
  CHECK_MILLIS,
  Clients,
  clientMemory,
  SELF_BLOCKED_CHECKS,
  STALLED_CHECKS,
} from '../../../../src/protocol/grpc/clients/clients.js';
import { ManualClock } from '../../../support/manual-clock.js';

const MIB = 2 ** 20;

function open() {
  const clock = new ManualClock();
  const clients = new Clients({ clock, capacity: 100 * MIB });
  const cutOff: string[] = [];
  const connect = (address: string): ClientAccount =>
    clients.open({ address, movedBytes: () => 0, destroy: () => void cutOff.push(address) });
  /** Lets time pass. `reader` reads a tenth of the budget before each check. */
  const check = (checks: number, reader?: ClientAccount): void => {
    for (let i = 0; i < checks; i++) {
      reader?.moved(10 * MIB);
      clock.advance(CHECK_MILLIS);
    }
  };
  return { clock, clients, cutOff, connect, check };
}

describe('the memory for clients', () => {
  it('is half of the memory without the caches, and at least a quarter', () => {
    expect(clientMemory(64 * MIB, 512 * MIB)).toBe(192 * MIB);
    expect(clientMemory(400 * MIB, 512 * MIB)).toBe(128 * MIB);
  });

  it('is never used up by clients that keep within their shares', () => {
    const { clients, connect } = open();
    const held = Array.from({ length: 10 }, () => {
      const account = connect('greedy');
      while (account.hasRoomFor(MIB / 16)) account.holdUnread(MIB / 16);
      return account.heldBytes / MIB;
    });
    expect(held[0]).toBeCloseTo(33.3, 1);
    expect(clients.budget.freeBytes).toBeGreaterThan(MIB);
    expect(connect('modest').hasRoomFor(MIB / 2)).toBe(true);
  });

  it('limits the requests and watchers of one client, and not those of others', () => {
    const { connect } = open();
    const [greedy, modest] = [connect('greedy'), connect('modest')];
    while (greedy.hasRoomForRequests) greedy.beginRequest(MIB);
    expect(greedy.openRequests).toBe(34);
    while (greedy.addWatcher(MIB));
    expect(greedy).toMatchObject({ watchers: 22, refusals: 1 });
    modest.beginRequest(MIB);
    expect([modest.hasRoomForRequests, modest.addWatcher(MIB)]).toEqual([true, true]);
  });

  it('allows small requests even if the budget is exceeded', () => {
    const { connect } = open();
    connect('greedy').hold(110 * MIB);
    const modest = connect('modest');
    modest.beginRequest(10_000);
    expect(modest.hasRoomForRequests).toBe(true);
    modest.beginRequest(MIB);
    expect(modest.hasRoomForRequests).toBe(false);
  });
});

describe('a client that does not read', () => {
  it('is left alone while there is enough memory', () => {
    const { cutOff, connect, check } = open();
    connect('frozen').holdUnread(30 * MIB);
    check(100);
    expect(cutOff).toEqual([]);
  });

  it('is cut off when memory is short, unlike those that read, hold less, or wait for the server', () => {
    const { clients, cutOff, connect, check } = open();
    const reader = connect('reader');
    reader.holdUnread(30 * MIB);
    connect('writer').hold(30 * MIB);
    connect('frozen').holdUnread(20 * MIB);
    connect('smaller').holdUnread(5 * MIB);
    check(STALLED_CHECKS, reader);
    expect(cutOff).toEqual([]);
    check(10, reader);
    expect(cutOff).toEqual(['frozen']);
    expect(clients.cutOffs).toBe(1);
  });

  it('cannot stay by reading a few bytes now and then', () => {
    const { clock, cutOff, connect } = open();
    const slow = connect('slow');
    slow.holdUnread(90 * MIB);
    for (let i = 0; i <= STALLED_CHECKS; i++) {
      slow.moved(100_000);
      clock.advance(CHECK_MILLIS);
    }
    expect(cutOff).toEqual(['slow']);
  });

  it('is cut off for another client that waits, which then continues', () => {
    const { clock, clients, cutOff, connect, check } = open();
    const frozen = connect('frozen');
    frozen.holdUnread(30 * MIB);
    let isResumed = false;
    connect('other').waitForMemory({
      hasRoom: () => clients.budget.freeBytes >= 80 * MIB,
      resume: () => {
        isResumed = true;
      },
    });
    check(STALLED_CHECKS + 1);
    expect([cutOff, isResumed]).toEqual([['frozen'], false]);
    frozen.holdUnread(-30 * MIB);
    clock.advance(0);
    expect(isResumed).toBe(true);
  });

  it('is cut off much later if only its own calls wait', () => {
    const { cutOff, connect, check } = open();
    const frozen = connect('frozen');
    frozen.holdUnread(34 * MIB);
    frozen.waitForMemory({ hasRoom: () => frozen.hasRoomFor(0), resume: () => {} });
    check(SELF_BLOCKED_CHECKS);
    expect(cutOff).toEqual([]);
    check(1);
    expect(cutOff).toEqual(['frozen']);
  });
});

describe('buffered data far beyond the budget', () => {
  it('costs the clients with the most of it their connections, without delay', () => {
    const { clock, cutOff, connect } = open();
    connect('large response').holdUnread(60 * MIB);
    for (const size of [20, 30, 25, 10]) connect(`${size}`).holdBuffered(size * MIB);
    clock.advance(0);
    expect(cutOff).toEqual(['30']);
  });
});
