import type { Backend } from '../backend/backend.js';
import { RowFormError, rowNumber } from '../backend/row-form.js';
import { isRevisionKey, mainRevisionOf } from './revision-key.js';

/*
 * The rows that etcd keeps in the bucket `meta`: their names, and the forms of their values.
 * `offline/meta-reader.ts` reads them from a file that may be damaged.
 */

export interface MetaRow<Value> {
  readonly name: string;
  readonly key: Buffer;
  readonly form: 'number' | 'revision' | 'text';
  /** Assumes that the value has its form. */
  readonly decode: (value: Buffer) => Value;
}

function row<Value>(
  name: string,
  form: MetaRow<Value>['form'],
  decode: MetaRow<Value>['decode'],
): MetaRow<Value> {
  return { name, key: Buffer.from(name), form, decode };
}

const numberOf = (value: Buffer): number => Number(value.readBigUInt64BE());

export const META = {
  /** The index of the last log entry whose changes the database has. */
  appliedIndex: row('consistent_index', 'number', numberOf),
  /** The term of that entry, since etcd 3.5. */
  term: row('term', 'number', numberOf),
  /** Raft's voters and learners as JSON, since etcd 3.5. */
  confState: row('confState', 'text', String),
  /** The version of the schema, such as `3.6.0`, since etcd 3.6. */
  storageVersion: row('storageVersion', 'text', String),
  /** The revision of the last compaction that began. A member resumes it when it starts. */
  scheduledCompaction: row('scheduledCompactRev', 'revision', mainRevisionOf),
  /** The revision of the last compaction that has removed all its rows. */
  finishedCompaction: row('finishedCompactRev', 'revision', mainRevisionOf),
} as const;

/** Returns the form of the row with a key. Any row that etcd does not know counts as text. */
export function metaFormOf(key: Buffer): MetaRow<unknown>['form'] {
  return Object.values(META).find((each) => each.key.equals(key))?.form ?? 'text';
}

/** @throws RowFormError if etcd would never write such a value */
export function requireMetaForm({ form }: Pick<MetaRow<unknown>, 'form'>, value: Buffer): void {
  if (form === 'number') rowNumber(value);
  if (form === 'revision' && !isRevisionKey(value)) {
    throw new RowFormError('its value is not a revision');
  }
}

/**
 * Reads a row of a member's own database, or returns undefined if it is missing. Its form is not
 * checked, because that was done when the rows were imported.
 */
export function readMeta<Value>(
  backend: Pick<Backend, 'get'>,
  { key, decode }: MetaRow<Value>,
): Value | undefined {
  const value = backend.get('meta', key);
  return value && decode(value);
}
