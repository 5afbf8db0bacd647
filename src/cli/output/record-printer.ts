/**
 * The printers for `-w jsonl`, `-w yaml` and `-w csv`, which etcdctl lacks. They turn a result into
 * records, such as one for each key or member. Keys and values are readable, and ids are
 * hexadecimal, the form in which commands accept them.
 */

import { csvLine } from '../../base/csv.js';
import { readJson } from '../../base/json-value.js';
import {
  isPlainObject,
  type PlainObject,
  type PlainValue,
  plainJson,
  plainJsonParts,
  plainObject,
} from '../../base/plain-value.js';
import { toYaml, yamlParts } from '../../base/yaml.js';
import type { WatchUpdate } from '../../client/watcher.js';
import {
  type AlarmResponse,
  AlarmType,
  type LeaseLeasesResponse,
  type Member,
  type MemberListResponse,
  type RangeResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type Event, Event_EventType } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { LeaseTimes } from '../../tools/read/cluster-state/cluster-state.js';
import { extendDecoding } from '../decoding/decode-flags.js';
import type { ByteOptions } from './encoding-flags.js';
import { type Json, JsonObject } from './go-json.js';
import { enumName, hexId, leaseId } from './go-text.js';
import { JsonPrinter } from './json-printer.js';
import { joined, mapped, type Output } from './output.js';
import type { OutputFormat } from './output-format.js';
import type {
  EndpointHashKv,
  EndpointHealth,
  EndpointStatus,
  GetOptions,
  SplitOutput,
} from './printer.js';
import {
  type FieldOptions,
  keyValueFields,
  type Members,
  readableResult,
} from './record-fields.js';
import { shownKey } from './shown-value.js';
import { standbyRecord } from './standby-text.js';

/**
 * Prints results as records. A list of keys, events, leases, members, endpoints or alarms becomes
 * one record per item. Any other result becomes a single record with the structure of etcd's JSON.
 */
abstract class RecordPrinter extends JsonPrinter {
  readonly #options: FieldOptions;

  constructor(options: FieldOptions) {
    super(false);
    this.#options = extendDecoding(options, { isExport: true });
  }

  protected abstract recordOutput(records: Iterable<PlainObject>): Output;

  /** Formats one record that may be longer than a string can be. */
  protected abstract longRecord(record: PlainObject): Output;

  protected records(records: Iterable<PlainObject>): Buffer {
    return joined(this.recordOutput(records));
  }

  protected override lineOutput(json: Json): Output {
    const result = this.#readable(json);
    return isPlainObject(result) ? this.longRecord(result) : [];
  }

  /**
   * Converts a result from etcdctl's JSON form to the readable form. Lists are converted item by
   * item, because the JSON text of a whole result may exceed the maximum length of a string.
   */
  #readable(json: Json): PlainValue {
    const ofText = (text: string) => readableResult(readJson(text)?.value ?? null, this.#options);
    if (typeof json === 'string') return ofText(json);
    if (!(json instanceof JsonObject))
      return Array.from(json.items(), (item) => this.#readable(item));
    return plainObject(
      json.members.flatMap(([name, member]): Members => {
        if (typeof member !== 'string') return [[name, this.#readable(member)]];
        // Convert the field together with its name, because the name tells whether it is an id,
        // bytes in base64, or a plain value.
        return Object.entries(ofText(new JsonObject().raw(name, member).toString()) ?? {});
      }),
    );
  }

  override getOutput(response: RangeResponse, options: GetOptions = {}): Output {
    if (options.countOnly === true) return this.recordOutput([{ count: response.count }]);
    const isWithout = ([name]: readonly [string, unknown]) =>
      options.keysOnly === true && name.startsWith('value');
    return this.recordOutput(
      mapped(response.kvs, (keyValue) =>
        plainObject(keyValueFields(keyValue, this.#options).filter((field) => !isWithout(field))),
      ),
    );
  }

  override watchOutput({ events }: WatchUpdate): Output {
    return this.recordOutput(mapped(events, (event) => this.#event(event)));
  }

  override watchProgress(revision: number): Buffer {
    return this.records([{ type: 'PROGRESS', mod_revision: revision }]);
  }

  override leaseTimeToLive(response: LeaseTimes, withKeys: boolean): Buffer {
    const { ID, TTL, grantedTTL, keys } = response;
    const times = { id: leaseId(ID), ttl: TTL, granted_ttl: grantedTTL };
    const shown = (key: Buffer): string => shownKey(key, this.#options.keyEncoding);
    return joined(this.longRecord(withKeys ? { ...times, keys: keys.map(shown) } : times));
  }

  override leaseList({ leases }: LeaseLeasesResponse): Buffer {
    return this.records(leases.map(({ ID }) => ({ id: leaseId(ID) })));
  }

  override memberList({ members }: MemberListResponse): Buffer {
    return this.records(members.map(memberRecord));
  }

  override endpointHealth(entries: readonly EndpointHealth[]): SplitOutput {
    return { stdout: this.records(entries.map(healthRecord)), stderr: Buffer.alloc(0) };
  }

  override endpointStatus(entries: readonly EndpointStatus[]): Buffer {
    return this.records(entries.map(statusRecord));
  }

  override endpointHashKv(entries: readonly EndpointHashKv[]): Buffer {
    return this.records(entries.map(hashKvRecord));
  }

  override alarm({ alarms }: AlarmResponse): Buffer {
    return this.records(
      alarms.map(({ memberID, alarm }) => ({
        member_id: hexId(memberID),
        alarm: enumName(AlarmType, alarm),
      })),
    );
  }

  #event({ type, kv, prevKv }: Event): PlainObject {
    return plainObject([
      ['type', enumName(Event_EventType, type)],
      ...(kv === undefined ? [] : keyValueFields(kv, this.#options)),
      ...(prevKv === undefined ? [] : keyValueFields(prevKv, this.#options, 'prev_')),
    ]);
  }
}

/** Prints one JSON object per line. */
export class JsonLinesPrinter extends RecordPrinter {
  override readonly format: OutputFormat = 'jsonl';

  constructor(options: ByteOptions) {
    super(extendDecoding(options, { hasEscapes: true, decodesValues: false }));
  }

  protected override recordOutput(records: Iterable<PlainObject>): Output {
    return mapped(records, (record) => `${plainJson(record)}\n`);
  }

  protected override *longRecord(record: PlainObject): Output {
    yield* plainJsonParts(record);
    yield '\n';
  }
}

/** Prints one YAML document for each record. Kubernetes values are decoded. */
export class YamlPrinter extends RecordPrinter {
  override readonly format: OutputFormat = 'yaml';
  #isFirst = true;

  constructor(options: ByteOptions) {
    super(extendDecoding(options, { hasEscapes: true, decodesValues: true }));
  }

  protected override recordOutput(records: Iterable<PlainObject>): Output {
    return mapped(records, (record) => this.#separator() + toYaml(record, { keepOrder: true }));
  }

  protected override *longRecord(record: PlainObject): Output {
    yield this.#separator();
    yield* yamlParts(record, { keepOrder: true });
  }

  #separator(): string {
    const separator = this.#isFirst ? '' : '---\n';
    this.#isFirst = false;
    return separator;
  }
}

const KEY_COLUMNS = ['key', 'value', 'create_revision', 'mod_revision', 'version', 'lease'];
const ENCODING_COLUMNS = ['key_encoding', 'value_encoding'];
const PREVIOUS_COLUMNS = [
  'prev_value',
  'prev_create_revision',
  'prev_mod_revision',
  'prev_version',
  'prev_lease',
  'prev_value_encoding',
];

/** Prints a table for spreadsheets. The first line has the names of the columns. */
export class CsvPrinter extends RecordPrinter {
  override readonly format: OutputFormat = 'csv';
  #columns: readonly string[] | undefined;

  constructor(options: ByteOptions) {
    super(extendDecoding(options, { hasEscapes: false, decodesValues: false }));
  }

  override *getOutput(response: RangeResponse, options: GetOptions = {}): Output {
    if (options.countOnly !== true) this.#columns = [...KEY_COLUMNS, ...ENCODING_COLUMNS];
    if (this.#columns !== undefined && !options.isContinued) yield csvLine(this.#columns);
    yield* super.getOutput(response, options);
  }

  override *watchOutput(update: WatchUpdate): Output {
    if (this.#columns === undefined) {
      this.#columns = ['type', ...KEY_COLUMNS, ...ENCODING_COLUMNS, ...PREVIOUS_COLUMNS];
      yield csvLine(this.#columns);
    }
    yield* super.watchOutput(update);
  }

  override watchProgress(): Buffer {
    return Buffer.alloc(0);
  }

  protected override lineOutput(): Output {
    return this.unsupported();
  }

  protected override *recordOutput(records: Iterable<PlainObject>): Output {
    for (const record of records) {
      if (this.#columns === undefined) {
        this.#columns = Object.keys(record);
        yield csvLine(this.#columns);
      }
      yield csvLine(this.#columns.map((column) => record[column]));
    }
  }

  protected override longRecord(record: PlainObject): Output {
    return this.recordOutput([record]);
  }
}

function memberRecord({ ID, name, peerURLs, clientURLs, isLearner }: Member): PlainObject {
  return {
    id: hexId(ID),
    name,
    peer_urls: peerURLs,
    client_urls: clientURLs,
    is_learner: isLearner,
  };
}

function healthRecord({ endpoint, health, took, error }: EndpointHealth): PlainObject {
  return { endpoint, health, took, error };
}

function statusRecord({ endpoint, status }: EndpointStatus): PlainObject {
  const { header, downgradeInfo } = status;
  return {
    endpoint,
    cluster_id: hexId(header?.clusterId ?? 0n),
    member_id: hexId(header?.memberId ?? 0n),
    version: status.version,
    storage_version: status.storageVersion,
    revision: header?.revision ?? 0,
    db_size: status.dbSize,
    db_size_in_use: status.dbSizeInUse,
    db_size_quota: status.dbSizeQuota,
    leader: hexId(status.leader),
    is_learner: status.isLearner,
    raft_term: status.raftTerm,
    raft_index: status.raftIndex,
    raft_applied_index: status.raftAppliedIndex,
    errors: status.errors,
    downgrade_target_version: downgradeInfo?.targetVersion ?? '',
    downgrade_enabled: downgradeInfo?.enabled ?? false,
    ...(status.follow === undefined ? {} : { follow: standbyRecord(status.follow) }),
  };
}

function hashKvRecord({ endpoint, hashKv }: EndpointHashKv): PlainObject {
  const { hash, hashRevision, compactRevision } = hashKv;
  return { endpoint, hash, hash_revision: hashRevision, compact_revision: compactRevision };
}
