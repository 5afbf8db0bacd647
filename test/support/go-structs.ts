import { readFileSync } from 'node:fs';

/*
 * Reads the structs of a Go program from the type descriptors that it carries for reflection, by which
 * it also decodes its configuration. Even a stripped program has them. Go's `internal/abi` defines the
 * layout; this reads that of 64-bit little-endian ELF files.
 */

/** The section that starts with the descriptors: since Go 1.27, in a PIE, and otherwise. */
const TYPE_SECTIONS = ['.go.type', '.data.rel.ro', '.rodata'];
const KIND = { array: 17, map: 21, pointer: 22, slice: 23, string: 24, struct: 25 };
const KIND_MASK = 0x1f;
/** Offsets in a descriptor. */
const TYPE = { kind: 23, name: 40, element: 48, mapValue: 56, fields: 56, fieldCount: 64 };
const STRUCT_BYTES = 80;
const SAMPLED_NAMES = 20;
const FIELD_BYTES = 24;
const NAME_FLAG = { exported: 1, tagged: 2, embedded: 8 };

interface Section {
  readonly name: string;
  readonly address: number;
  readonly offset: number;
  readonly size: number;
}

interface Name {
  readonly text: string;
  readonly tag: string;
  readonly flags: number;
}

export class GoStructs {
  readonly #file: Buffer;
  readonly #types: Section;
  readonly #sections: readonly Section[];

  constructor(program: string) {
    this.#file = readFileSync(program);
    this.#sections = sectionsOf(this.#file);
    const [types] = TYPE_SECTIONS.flatMap((name) =>
      this.#sections.filter((each) => each.name === name),
    );
    if (types === undefined) throw new Error(`${program} has no section with Go's types`);
    this.#types = types;
  }

  /**
   * Returns the structs whose names, such as `v1.Config`, match. Each has the JSON paths of its texts,
   * at any depth. Lists add nothing to a path, and the key of a map is `*`.
   */
  textFields(names: RegExp): [struct: string, paths: string[][]][] {
    const { offset, size } = this.#types;
    const structs: number[] = [];
    for (let type = offset; type + STRUCT_BYTES <= offset + size; type += 8)
      if (this.#isStruct(type)) structs.push(type);
    const base = this.#baseOfNames(structs.slice(0, SAMPLED_NAMES));
    return structs.flatMap((type): [string, string[][]][] => {
      const name = this.#name(base + this.#file.readInt32LE(type + TYPE.name)).text.slice(1);
      return names.test(name) ? [[name, this.#pathsOf(type, [])]] : [];
    });
  }

  /**
   * Names are found relative to the start of Go's part of the section, before which the linker of C may
   * have put its own. Each is stored with the star of its pointer type.
   */
  #baseOfNames(structs: readonly number[]): number {
    const { offset, size } = this.#types;
    for (let base = offset; base < offset + size; base += 8) {
      const hasStar = (type: number): boolean =>
        this.#name(base + this.#file.readInt32LE(type + TYPE.name)).text.startsWith('*');
      if (structs.every(hasStar)) return base;
    }
    throw new Error('the names of the types were not found');
  }

  /** Other data lies between the descriptors. The fields of a struct follow right after it. */
  #isStruct(at: number): boolean {
    if (this.#kind(at) !== KIND.struct) return false;
    const distance =
      this.#number(at + TYPE.fields) - (at - this.#types.offset + this.#types.address);
    return distance === STRUCT_BYTES + 16;
  }

  #pathsOf(type: number, parents: readonly number[]): string[][] {
    const kind = this.#kind(type);
    if (kind === KIND.string) return [[]];
    if (parents.includes(type)) return [];
    const inner = (at: number): string[][] => this.#pathsOf(this.#follow(at), [...parents, type]);
    if ([KIND.array, KIND.pointer, KIND.slice].includes(kind)) return inner(type + TYPE.element);
    if (kind === KIND.map) return inner(type + TYPE.mapValue).map((path) => ['*', ...path]);
    if (kind !== KIND.struct) return [];
    return Array.from({ length: this.#number(type + TYPE.fieldCount) }).flatMap((_, index) => {
      const field = this.#follow(type + TYPE.fields) + index * FIELD_BYTES;
      const { text, tag, flags } = this.#name(this.#follow(field));
      const json = /\bjson:"([^",]*)/.exec(tag)?.[1] ?? '';
      const isInline = json === '' && (flags & NAME_FLAG.embedded) !== 0;
      if (json === '-' || !(isInline || flags & NAME_FLAG.exported)) return [];
      return inner(field + 8).map((path) => (isInline ? path : [json || text, ...path]));
    });
  }

  #kind(type: number): number {
    return this.#file.readUInt8(type + TYPE.kind) & KIND_MASK;
  }

  #number(at: number): number {
    return Number(this.#file.readBigUInt64LE(at));
  }

  /** Returns the offset in the file of what a pointer points to. */
  #follow(pointer: number): number {
    const target = this.#number(pointer);
    const section = this.#sections.find(
      ({ address, size }) => address > 0 && target >= address && target < address + size,
    );
    if (section === undefined) throw new Error(`the pointer at ${pointer} leads nowhere`);
    return target - section.address + section.offset;
  }

  /** A name is a byte of flags, a text and perhaps a tag. Each text starts with its length as a varint. */
  #name(start: number): Name {
    const flags = this.#file.readUInt8(start);
    let at = start + 1;
    const next = (): string => {
      let length = this.#file.readUInt8(at++);
      if (length >= 0x80) length += (this.#file.readUInt8(at++) - 1) * 0x80;
      at += length;
      return this.#file.toString('utf8', at - length, at);
    };
    return { flags, text: next(), tag: flags & NAME_FLAG.tagged ? next() : '' };
  }
}

function sectionsOf(elf: Buffer): Section[] {
  const number = (at: number): number => Number(elf.readBigUInt64LE(at));
  const headerAt = (index: number): number => number(0x28) + index * elf.readUInt16LE(0x3a);
  const names = number(headerAt(elf.readUInt16LE(0x3e)) + 24);
  return Array.from({ length: elf.readUInt16LE(0x3c) }, (_, index) => {
    const header = headerAt(index);
    const name = names + elf.readUInt32LE(header);
    return {
      name: elf.toString('latin1', name, elf.indexOf(0, name)),
      address: number(header + 16),
      offset: number(header + 24),
      size: number(header + 32),
    };
  });
}
