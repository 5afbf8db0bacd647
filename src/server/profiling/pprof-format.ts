import { BinaryWriter } from '../../protocol/proto/wire/writer.js';

/** A kind of measured value and its unit, for example `cpu` and `nanoseconds`. */
interface ValueType {
  readonly type: string;
  readonly unit: string;
}

/** A function in a stack. */
export interface Frame {
  readonly name: string;
  readonly file: string;
  /** Line number, starting at 1; 0: unknown. */
  readonly line: number;
}

/** Values that were measured for one stack. */
export interface StackSample {
  /** The innermost function comes first, then its caller. */
  readonly stack: readonly Frame[];
  /** One value for each {@link ValueType}. */
  readonly values: readonly number[];
}

export interface Profile {
  readonly valueTypes: readonly ValueType[];
  readonly samples: readonly StackSample[];
  /**
   * The type and unit of {@link period}, the interval between two samples, such as 10 ms of CPU
   * time.
   */
  readonly periodType: ValueType;
  readonly period: number;
  /** Wall-clock time at which the profile began, ms. */
  readonly timeMillis: number;
  readonly durationNanos: number;
}

const VARINT = 0;
const BYTES = 2;
const tag = (field: number, wireType: number): number => (field << 3) | wireType;

/** Fields of the messages of profile.proto, the format of `go tool pprof`. */
const PROFILE = {
  sampleType: tag(1, BYTES),
  sample: tag(2, BYTES),
  location: tag(4, BYTES),
  function: tag(5, BYTES),
  string: tag(6, BYTES),
  timeNanos: tag(9, VARINT),
  durationNanos: tag(10, VARINT),
  periodType: tag(11, BYTES),
  period: tag(12, VARINT),
};
const VALUE_TYPE = { type: tag(1, VARINT), unit: tag(2, VARINT) };
const SAMPLE = { location: tag(1, BYTES), value: tag(2, BYTES) };
const LOCATION = { id: tag(1, VARINT), line: tag(4, BYTES) };
const LINE = { function: tag(1, VARINT), line: tag(2, VARINT) };
const FUNCTION = { id: tag(1, VARINT), name: tag(2, VARINT), file: tag(4, VARINT) };

/** Encodes a profile for `go tool pprof`, without compression. */
export function encodePprof(profile: Profile): Buffer {
  const writer = new BinaryWriter();
  const strings = new Numbering<string>(0);
  strings.of('');
  const functions = new Numbering<string>(1);
  const frames: Frame[] = [];

  const valueType = (field: number, { type, unit }: ValueType): void => {
    writer.uint32(field).fork();
    writer.uint32(VALUE_TYPE.type).int64(strings.of(type));
    writer.uint32(VALUE_TYPE.unit).int64(strings.of(unit)).join();
  };
  const locationOf = (frame: Frame): number => {
    const id = functions.of(`${frame.name}\n${frame.file}\n${frame.line}`);
    if (id > frames.length) frames.push(frame);
    return id;
  };

  for (const type of profile.valueTypes) valueType(PROFILE.sampleType, type);
  for (const { stack, values } of profile.samples) {
    writer.uint32(PROFILE.sample).fork();
    writer.uint32(SAMPLE.location).fork();
    for (const frame of stack) writer.uint64(locationOf(frame));
    writer.join();
    writer.uint32(SAMPLE.value).fork();
    for (const value of values) writer.int64(value);
    writer.join().join();
  }
  for (const [index, { name, file, line }] of frames.entries()) {
    const id = index + 1;
    writer.uint32(PROFILE.location).fork().uint32(LOCATION.id).uint64(id);
    writer.uint32(LOCATION.line).fork().uint32(LINE.function).uint64(id);
    writer.uint32(LINE.line).int64(line).join().join();
    writer.uint32(PROFILE.function).fork().uint32(FUNCTION.id).uint64(id);
    writer.uint32(FUNCTION.name).int64(strings.of(name));
    writer.uint32(FUNCTION.file).int64(strings.of(file)).join();
  }
  valueType(PROFILE.periodType, profile.periodType);
  writer.uint32(PROFILE.period).int64(profile.period);
  writer.uint32(PROFILE.timeNanos).int64(BigInt(Math.round(profile.timeMillis)) * 1_000_000n);
  writer.uint32(PROFILE.durationNanos).int64(profile.durationNanos);
  for (const text of strings.all) writer.uint32(PROFILE.string).string(text);
  return writer.finish();
}

/** Assigns numbers to values in the order in which they first occur. */
class Numbering<Value> {
  readonly #numbers = new Map<Value, number>();
  readonly #first: number;

  constructor(first: number) {
    this.#first = first;
  }

  get all(): Iterable<Value> {
    return this.#numbers.keys();
  }

  of(value: Value): number {
    const known = this.#numbers.get(value);
    if (known !== undefined) return known;
    const number = this.#first + this.#numbers.size;
    this.#numbers.set(value, number);
    return number;
  }
}
