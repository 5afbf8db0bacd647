import { keyText } from '../../base/bytes.js';
import type { Steps } from '../../base/steps.js';
import { summaryOf } from '../../protocol/proto/hot/key-value.js';
import type { Row } from '../backend/backend.js';
import { DeleteEvent } from './delete-event.js';
import { isTombstoneKey, mainRevisionOf, subRevisionOf } from './revision-key.js';
import type { MvccEvent } from './types.js';
import type { WriteContext } from './write-transaction.js';

const ROWS_PER_STEP = 64;

/**
 * Appends rows of another store's bucket `key`, unchanged. They come in the order of their
 * revisions, which may have gaps. Each revision becomes visible as a whole. The leases that the
 * rows name must exist.
 */
export function* writeCopiedRows(context: WriteContext, rows: readonly Row[]): Steps<void> {
  const { state } = context;
  let events: MvccEvent[] = [];
  for (const [position, row] of rows.entries()) {
    const revision = mainRevisionOf(row[0]);
    if (revision <= state.currentRevision) throw new Error(`revision ${revision} is copied twice`);
    state.isWriting = true;
    events.push(writeRow(context, row, revision));
    const next = rows[position + 1];
    if (next === undefined || mainRevisionOf(next[0]) !== revision) {
      state.isWriting = false;
      state.currentRevision = revision;
      context.onChange({ revision, events });
      events = [];
    }
    if (position % ROWS_PER_STEP === ROWS_PER_STEP - 1) yield;
  }
}

function writeRow({ state, leases, metrics }: WriteContext, row: Row, main: number): MvccEvent {
  const [rowKey, value] = row;
  const { key, createRevision: created, version, lease } = summaryOf(value);
  const isDelete = isTombstoneKey(rowKey);
  const sub = subRevisionOf(rowKey);
  state.index.restore(key, { main, sub, isTombstone: isDelete, created, version });
  state.backend.put('key', keyText(rowKey), value);
  (isDelete ? metrics.deletes : metrics.puts).inc();
  const before = leases.attachedKeys === 0 ? 0n : leases.leaseOf(key);
  if (before !== lease) {
    if (before !== 0n) leases.detach(before, key);
    if (lease !== 0n) leases.attach(lease, key);
  }
  if (isDelete) return new DeleteEvent(key, main);
  return { isDelete, key, keyValue: value, isCreate: version === 1, modRevision: main };
}
