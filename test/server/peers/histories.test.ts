import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { History } from '../../../src/member/history/history.js';
import type { HistoryId } from '../../../src/member/history/history-id.js';
import { MessageType } from '../../../src/raft/types.js';
import {
  connectMembers,
  messageOf,
  type PeerMember,
  RecordingLogger,
  startPeerMember,
} from '../../support/peer-member.js';
import { until } from '../../support/until.js';

const RESTORED = '7-0123456789abcdef';
const [FIRST, OTHER] = ['1'.repeat(16), '2'.repeat(16)];

/** @param id undefined for a member that knows nothing of histories, like etcd */
async function start(memberId: bigint, id: HistoryId | undefined) {
  const log = new RecordingLogger();
  const history = new History({ id: id ?? {}, keptClientUrls: false }, log);
  const member = await startPeerMember({ id: memberId, ...(id && { history }) });
  onTestFinished(() => member.stop());
  return { ...member, history, log };
}

function sendHeartbeat(from: PeerMember, to: PeerMember, commit = 0): void {
  from.transport.send([messageOf(MessageType.Heartbeat, from.id, to.id, { commit })]);
}

describe('the transports of two members', () => {
  it.each<[string, HistoryId | undefined]>([
    ['the same id', { origin: RESTORED, firstRequest: FIRST }],
    ['only the same origin', { origin: RESTORED }],
    ['only the same first request', { firstRequest: FIRST }],
    ['no id yet', {}],
    ['no id at all', undefined],
  ])('exchange messages if the other has %s', async (_, id) => {
    const one = await start(1n, { origin: RESTORED, firstRequest: FIRST });
    const other = await start(2n, id);
    await connectMembers(one, other);
    sendHeartbeat(one, other);
    sendHeartbeat(other, one);
    await until('both hear', () => [one, other].every(({ receiver }) => receiver.messages.length));
    expect([one.log.lines, other.log.lines]).toEqual([[], []]);
  });

  it.each<[string, HistoryId]>([
    ['another origin', { origin: 'new' }],
    ['another first request', { origin: RESTORED, firstRequest: OTHER }],
  ])('refuse each other for %s, say so once, and call nobody removed', async (_, id) => {
    const one = await start(1n, { origin: RESTORED, firstRequest: FIRST });
    const other = await start(2n, id);
    other.receiver.removed.add(one.id);
    one.transport.addPeer(other.id, [other.url]);
    other.transport.start();
    one.transport.start();
    sendHeartbeat(one, other);
    const refusals = () =>
      one.logger.lines.filter(({ fields }) => /another history/.test(String(fields?.error)));
    await until('it was refused several times', () => refusals().length > 3);
    expect([one.receiver.removals, other.receiver.messages]).toEqual([0, []]);
    expect([one.log.lines.length, other.log.lines.length]).toEqual([1, 1]);
  });

  it('tell each other of an id that has changed since their streams began', async () => {
    const one = await start(1n, { origin: RESTORED });
    const other = await start(2n, {});
    await connectMembers(one, other);
    one.history.own = { ...one.history.own, id: { origin: RESTORED, firstRequest: FIRST } };
    one.transport.announceHistory();
    await until('it has arrived', () => other.history.idOf(one.id)?.firstRequest === FIRST);
    expect(other.history.refuses(one.id)).toBe(false);
  });

  it('drop the messages of an open stream once their ids contradict', async () => {
    const one = await start(1n, { origin: RESTORED });
    const other = await start(2n, { origin: RESTORED, firstRequest: OTHER });
    await connectMembers(one, other);
    sendHeartbeat(other, one, 0);
    await until('the stream is read', () => one.receiver.messages.length > 0);
    const { own } = one.history;
    one.history.own = { ...own, id: { origin: RESTORED, firstRequest: FIRST } };
    const check = vi.spyOn(one.history, 'refuses');
    sendHeartbeat(other, one, 1);
    await until('the message has arrived', () => check.mock.calls.length > 0);
    one.history.own = own;
    sendHeartbeat(other, one, 2);
    await until('the next one is delivered', () => one.receiver.messages.length > 1);
    expect(one.receiver.messages.map(({ commit }) => commit)).toEqual([0, 2]);
  });
});
