import type { RecordWriter } from './records.js';

/**
 * A table of strings that many records need, such as request headers. Each string is sent to the
 * main thread once and then referred to by number. When all numbers are in use, the oldest string
 * is replaced.
 */
export class KnownTexts<Source extends object> {
  readonly #kind: number;
  readonly #capacity: number;
  readonly #records: RecordWriter;
  readonly #textOf: (source: Source) => string;
  readonly #texts: string[] = [];
  readonly #numbers = new Map<string, number>();
  readonly #bySource = new WeakMap<Source, string>();
  #next = 0;
  #last: Source | undefined;
  #lastNumber = 0;

  /**
   * @param kind the record kind that is used to send a text
   * @param capacity maximum number of texts in the table
   */
  constructor(
    kind: number,
    capacity: number,
    records: RecordWriter,
    textOf: (source: Source) => string,
  ) {
    this.#kind = kind;
    this.#capacity = capacity;
    this.#records = records;
    this.#textOf = textOf;
  }

  /**
   * Returns the number that refers to the text of `source`. The number is valid only for the next
   * record, because a later call may assign it to another text.
   */
  numberOf(source: Source): number {
    if (source === this.#last) return this.#lastNumber;
    let text = this.#bySource.get(source);
    if (text === undefined) {
      text = this.#textOf(source);
      this.#bySource.set(source, text);
    }
    this.#lastNumber = this.#numbers.get(text) ?? this.#add(text);
    this.#last = source;
    return this.#lastNumber;
  }

  #add(text: string): number {
    const number = this.#next;
    this.#next = (number + 1) % this.#capacity;
    const replaced = this.#texts[number];
    if (replaced !== undefined) this.#numbers.delete(replaced);
    this.#texts[number] = text;
    this.#numbers.set(text, number);
    this.#records.add(this.#kind, number, 0, 0, 0, Buffer.from(text));
    return number;
  }
}
