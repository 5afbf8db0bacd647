import { csvLine } from '../../base/csv.js';
import { readJson } from '../../base/json-value.js';
import { isPlainObject, type PlainObject, plainJson, plainObject } from '../../base/plain-value.js';
import { toYaml } from '../../base/yaml.js';
import type { WatchUpdate } from '../../client/watcher.js';
import {
  type AlarmResponse,
  AlarmType,
  type LeaseLeasesResponse,
  type LeaseTimeToLiveResponse,
  type Member,
  type MemberListResponse,
  type RangeResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type Event, Event_EventType } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { ByteOptions } from './encoding-flags.js';
import { followRecord } from './follow-text.js';
import type { JsonObject } from './go-json.js';
import { enumName, hexId, leaseId } from './go-text.js';
import { JsonPrinter } from './json-printer.js';
import type { OutputFormat } from './output-format.js';
import type {
  EndpointHashKv,
  EndpointHealth,
  EndpointStatus,
  GetOptions,
  SplitOutput,
} from './printer.js';
import { type FieldOptions, keyValueFields, readableResult } from './record-fields.js';
import { shownKey } from './shown-value.js';

/*
 * Converts list items to records for the formats csv, jsonl and yaml. All records of a list have
 * the same fields, and ids are hexadecimal, the form that commands accept.
 */

/**
 * Prints results as records. A list of keys, events, leases, members, endpoints or alarms becomes
 * one record per item. Any other result becomes a single record with the structure of etcd's JSON.
 */
abstract class RecordPrinter extends JsonPrinter {
  readonly #options: FieldOptions;

  constructor(options: FieldOptions) {
    super(false);
    this.#options = options;
  }

  protected abstract records(records: readonly PlainObject[]): Buffer;

  protected override line(json: JsonObject | string): Buffer {
    const result = readableResult(readJson(json.toString())?.value ?? null, this.#options);
    return this.records(isPlainObject(result) ? [result] : []);
  }

  override get(response: RangeResponse, options: GetOptions = {}): Buffer {
    if (options.countOnly === true) return this.records([{ count: response.count }]);
    const isWithout = ([name]: readonly [string, unknown]) =>
      options.keysOnly === true && name.startsWith('value');
    return this.records(
      response.kvs.map((keyValue) =>
        plainObject(keyValueFields(keyValue, this.#options).filter((field) => !isWithout(field))),
      ),
    );
  }

  override watch({ events }: WatchUpdate): Buffer {
    return this.records(events.map((event) => this.#event(event)));
  }

  override watchProgress(revision: number): Buffer {
    return this.records([{ type: 'PROGRESS', mod_revision: revision }]);
  }

  override leaseTimeToLive(response: LeaseTimeToLiveResponse, withKeys: boolean): Buffer {
    const { ID, TTL, grantedTTL, keys } = response;
    const times = { id: leaseId(ID), ttl: TTL, granted_ttl: grantedTTL };
    return this.records([
      withKeys
        ? { ...times, keys: keys.map((key) => shownKey(key, this.#options.keyEncoding)) }
        : times,
    ]);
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
    super({ ...options, hasEscapes: true, decodesValues: false });
  }

  protected override records(records: readonly PlainObject[]): Buffer {
    return Buffer.concat(records.map((record) => Buffer.from(`${plainJson(record)}\n`)));
  }
}

/** Prints one YAML document for each record. Kubernetes values are decoded. */
export class YamlPrinter extends RecordPrinter {
  override readonly format: OutputFormat = 'yaml';
  #isFirst = true;

  constructor(options: ByteOptions) {
    super({ ...options, hasEscapes: true, decodesValues: true });
  }

  protected override records(records: readonly PlainObject[]): Buffer {
    const documents = records.map((record) => {
      const separator = this.#isFirst ? '' : '---\n';
      this.#isFirst = false;
      return Buffer.from(separator + toYaml(record, { keepOrder: true }));
    });
    return Buffer.concat(documents);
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
    super({ ...options, hasEscapes: false, decodesValues: false });
  }

  override get(response: RangeResponse, options: GetOptions = {}): Buffer {
    if (options.countOnly !== true) this.#columns = [...KEY_COLUMNS, ...ENCODING_COLUMNS];
    return Buffer.concat([this.#heading(), super.get(response, options)]);
  }

  override watch(update: WatchUpdate): Buffer {
    if (this.#columns !== undefined) return super.watch(update);
    this.#columns = ['type', ...KEY_COLUMNS, ...ENCODING_COLUMNS, ...PREVIOUS_COLUMNS];
    return Buffer.concat([this.#heading(), super.watch(update)]);
  }

  override watchProgress(): Buffer {
    return Buffer.alloc(0);
  }

  protected override line(): Buffer {
    return this.unsupported();
  }

  protected override records(records: readonly PlainObject[]): Buffer {
    const [first] = records;
    let heading: Buffer = Buffer.alloc(0);
    if (this.#columns === undefined && first !== undefined) {
      this.#columns = Object.keys(first);
      heading = this.#heading();
    }
    const columns = this.#columns ?? [];
    const lines = records.map((record) =>
      Buffer.from(csvLine(columns.map((column) => record[column]))),
    );
    return Buffer.concat([heading, ...lines]);
  }

  #heading(): Buffer {
    return Buffer.from(this.#columns === undefined ? '' : csvLine(this.#columns));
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
    ...(status.follow === undefined ? {} : { follow: followRecord(status.follow) }),
  };
}

function hashKvRecord({ endpoint, hashKv }: EndpointHashKv): PlainObject {
  const { hash, hashRevision, compactRevision } = hashKv;
  return { endpoint, hash, hash_revision: hashRevision, compact_revision: compactRevision };
}
