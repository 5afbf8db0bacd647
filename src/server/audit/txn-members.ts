import { fieldOf } from '../../protocol/proto/message-table.js';
import { BinaryReader } from '../../protocol/proto/wire/reader.js';
import {
  type AuditField,
  auditFields,
  bytesField,
  idField,
  inMessage,
  readFields,
} from './field-scan.js';

const COMPARE = fieldOf('etcdserverpb.TxnRequest', 'compare').tag;
const SUCCESS = fieldOf('etcdserverpb.TxnRequest', 'success').tag;
const FAILURE = fieldOf('etcdserverpb.TxnRequest', 'failure').tag;
const REQUEST_RANGE = fieldOf('etcdserverpb.RequestOp', 'request_range').tag;
const REQUEST_PUT = fieldOf('etcdserverpb.RequestOp', 'request_put').tag;
const REQUEST_DELETE = fieldOf('etcdserverpb.RequestOp', 'request_delete_range').tag;
const REQUEST_TXN = fieldOf('etcdserverpb.RequestOp', 'request_txn').tag;

const KEY = bytesField('key');
const KEY_RANGE = { key: KEY, range_end: bytesField('range_end') };
const COMPARED = auditFields('etcdserverpb.Compare', KEY_RANGE);

/** Maps the tag of an operation in a RequestOp to the operation's name and logged fields. */
const OPERATIONS: ReadonlyMap<number, readonly [name: string, fields: readonly AuditField[]]> =
  new Map([
    [REQUEST_RANGE, ['range', auditFields('etcdserverpb.RangeRequest', KEY_RANGE)]],
    [
      REQUEST_PUT,
      ['put', auditFields('etcdserverpb.PutRequest', { key: KEY, lease: idField('lease') })],
    ],
    [REQUEST_DELETE, ['delete_range', auditFields('etcdserverpb.DeleteRangeRequest', KEY_RANGE)]],
  ]);

/** The logged properties of a transaction. */
export interface TxnMembers {
  /** `,"operations":[...]` */
  readonly members: string;
  /** Whether the transaction, including nested transactions, contains no write. */
  readonly isReadOnly: boolean;
}

/**
 * Reads a transaction and all transactions nested in it.
 * @param limit maximum number of operations listed; further ones are only counted
 * @throws DecodeError
 */
export function txnMembers(bytes: Uint8Array, limit: number): TxnMembers {
  const walk = new TxnWalk(new BinaryReader(bytes), limit);
  walk.readTxn('');
  return walk.result();
}

class TxnWalk {
  readonly #reader: BinaryReader;
  readonly #limit: number;
  readonly #operations: string[] = [];
  #leftOut = 0;
  #isReadOnly = true;

  constructor(reader: BinaryReader, limit: number) {
    this.#reader = reader;
    this.#limit = limit;
  }

  result(): TxnMembers {
    const leftOut = this.#leftOut === 0 ? '' : `,"operations_left_out":${this.#leftOut}`;
    return {
      members: `,"operations":[${this.#operations.join(',')}]${leftOut}`,
      isReadOnly: this.#isReadOnly,
    };
  }

  /** @param branch path from the outermost transaction, for example `success/failure` */
  readTxn(branch: string): void {
    const reader = this.#reader;
    while (reader.pos < reader.len) {
      const tag = reader.tag();
      if (tag === COMPARE) {
        inMessage(reader, () => this.#add('compare', branch, COMPARED));
      } else if (tag === SUCCESS || tag === FAILURE) {
        const name = tag === SUCCESS ? 'success' : 'failure';
        const path = branch === '' ? name : `${branch}/${name}`;
        inMessage(reader, () => this.#readOperation(path));
      } else {
        reader.skip(tag);
      }
    }
  }

  /**
   * Reads one RequestOp. If it contains several operations, only the last one is executed, but all
   * are listed.
   */
  #readOperation(branch: string): void {
    const reader = this.#reader;
    while (reader.pos < reader.len) {
      const tag = reader.tag();
      const operation = OPERATIONS.get(tag);
      if (operation !== undefined) {
        const [name, fields] = operation;
        if (name !== 'range') this.#isReadOnly = false;
        inMessage(reader, () => this.#add(name, branch, fields));
      } else if (tag === REQUEST_TXN) {
        inMessage(reader, () => this.readTxn(branch));
      } else {
        reader.skip(tag);
      }
    }
  }

  #add(name: string, branch: string, fields: readonly AuditField[]): void {
    const members = readFields(this.#reader, fields);
    if (this.#operations.length >= this.#limit) {
      this.#leftOut += 1;
      return;
    }
    const reached = branch === '' ? '' : `,"branch":"${branch}"`;
    this.#operations.push(`{"operation":"${name}"${reached}${members}}`);
  }
}
