/**
 * Printers for three formats that etcdctl lacks: `-w raw` and `-w k8s`, which print only the values
 * of keys, and `-w junit`.
 */

import { humanizeBytes } from '../../base/go-format.js';
import type { WatchUpdate } from '../../client/watcher.js';
import type { RangeResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { Event_EventType, type KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodeOptions, decodeValue } from '../../tools/decoding/decode-value.js';
import { objectDocument } from '../../tools/decoding/object-document.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { enumName } from './go-text.js';
import { mapped, type Output } from './output.js';
import type { OutputFormat } from './output-format.js';
import { type GetOptions, Printer } from './printer.js';
import { plainText, shownKey } from './shown-value.js';

/** Prints the bytes of a value and nothing else. */
export class RawPrinter extends Printer {
  override readonly format: OutputFormat = 'raw';
  readonly #isTerminal: boolean;

  /** @param isTerminal whether the output goes to a terminal, which must not get binary data */
  constructor(isTerminal: boolean) {
    super();
    this.#isTerminal = isTerminal;
  }

  /**
   * @throws CommandFailure if there are several values, because the output would not separate them
   */
  override getOutput({ kvs }: RangeResponse, { isUnfinished }: GetOptions = {}): Output {
    if (kvs.length > 1 || isUnfinished) {
      const count = isUnfinished ? 'several' : kvs.length;
      const text = `-w raw prints one value, but there are ${count} keys: use -w jsonl or csv`;
      throw new CommandFailure(ExitCode.BadFeature, text);
    }
    return kvs.map((keyValue) => this.#value(keyValue));
  }

  override watchOutput({ events }: WatchUpdate): Output {
    return events.flatMap(({ type, kv }) =>
      type === Event_EventType.PUT && kv !== undefined ? [this.#value(kv)] : [],
    );
  }

  override watchProgress(): Buffer {
    return Buffer.alloc(0);
  }

  /** @throws CommandFailure for binary data on a terminal */
  #value({ value }: KeyValue): Buffer {
    if (!this.#isTerminal || plainText(value) !== undefined) return value;
    const text = 'the value is binary and could disturb the terminal: write it to a file or a pipe';
    throw new CommandFailure(ExitCode.BadFeature, text);
  }
}

/**
 * Stands for `-w junit` in the commands that print a server's response, and rejects every response.
 * The commands that support JUnit XML, such as `conformance`, write their reports themselves.
 */
export class JunitPrinter extends Printer {
  override readonly format: OutputFormat = 'junit';
}

/** Prints the objects that Kubernetes stored, the way Kubernetes' own tools print them. */
export class KubernetesPrinter extends Printer {
  override readonly format: OutputFormat = 'k8s';
  readonly #options: DecodeOptions;
  #isFirst = true;

  constructor(options: DecodeOptions) {
    super();
    this.#options = options;
  }

  override getOutput({ kvs }: RangeResponse): Output {
    return mapped(kvs, ({ key, value, modRevision }) => {
      const other = `# ${shownKey(key)} has no Kubernetes object (${humanizeBytes(value.length)})\n`;
      return this.#document(kubernetesDocument(key, value, this.#options, modRevision) ?? other);
    });
  }

  override watchOutput({ events }: WatchUpdate): Output {
    return mapped(events, ({ type, kv }) => {
      if (kv === undefined) return '';
      const { key, value, modRevision } = kv;
      const heading = `# ${enumName(Event_EventType, type)} ${shownKey(key)}, revision ${modRevision}\n`;
      const isPut = type === Event_EventType.PUT;
      const object = isPut ? kubernetesDocument(key, value, this.#options, modRevision) : undefined;
      return this.#document(heading + (object ?? ''));
    });
  }

  override watchProgress(revision: number): Buffer {
    return Buffer.from(`# progress, revision ${revision}\n`);
  }

  #document(text: string): string {
    const separator = this.#isFirst ? '' : '---\n';
    this.#isFirst = false;
    return separator + text;
  }
}

/**
 * Returns a Kubernetes object as YAML, or undefined if the value was not written by Kubernetes.
 * @param revision the revision that wrote the value, if it is known
 */
export function kubernetesDocument(
  key: Buffer,
  value: Buffer,
  options: DecodeOptions,
  revision?: number,
): string | undefined {
  const decoded = decodeValue(key, value, options);
  return decoded === undefined ? undefined : objectDocument(decoded, revision);
}
