import { DerReader, DerTag, objectIdentifierText } from './der.js';

/** The subject attributes that etcdkit uses. */
export interface NameParts {
  /** The last common name, as in Go, or an empty string if the subject has none. */
  readonly commonName: string;
  /** The first organization, or an empty string if the subject has none. */
  readonly organization: string;
}

const COMMON_NAME = '2.5.4.3';
const ORGANIZATION = '2.5.4.10';

const StringTag = {
  utf8: 0x0c,
  numeric: 0x12,
  printable: 0x13,
  t61: 0x14,
  ia5: 0x16,
  bmp: 0x1e,
} as const;

/**
 * Parses the attributes of a subject or issuer.
 *
 * @throws Error with Go's text
 */
export function parseName(contents: Buffer): NameParts {
  const problem = 'x509: invalid RDNSequence';
  let commonName = '';
  let organization = '';
  const names = new DerReader(contents);
  while (!names.isEmpty) {
    const attributes = new DerReader(names.need(DerTag.set, problem).contents);
    while (!attributes.isEmpty) {
      const attribute = new DerReader(
        attributes.need(DerTag.sequence, `${problem}: invalid attribute`).contents,
      );
      const type = objectIdentifierText(
        attribute.need(DerTag.objectIdentifier, `${problem}: invalid attribute type`).contents,
      );
      if (type === undefined) throw new Error(`${problem}: invalid attribute type`);
      const value = attribute.read();
      if (value === undefined) throw new Error(`${problem}: invalid attribute value`);
      const text = textOf(value.tag, value.contents);
      if (type === COMMON_NAME) commonName = text;
      else if (type === ORGANIZATION) organization ||= text;
    }
  }
  return { commonName, organization };
}

function textOf(tag: number, bytes: Buffer): string {
  const invalid = (kind: string): Error =>
    new Error(`x509: invalid RDNSequence: invalid attribute value: ${kind}`);
  const latin1 = bytes.toString('latin1');
  switch (tag) {
    case StringTag.t61:
      return latin1;
    case StringTag.printable:
      // The standard does not allow `*` and `&` in a PrintableString, but existing certificates
      // contain them.
      if (!/^[A-Za-z0-9 '()+,\-./:=?*&]*$/.test(latin1)) throw invalid('invalid PrintableString');
      return latin1;
    case StringTag.utf8: {
      const text = bytes.toString('utf8');
      if (!Buffer.from(text).equals(bytes)) throw invalid('invalid UTF-8 string');
      return text;
    }
    case StringTag.bmp:
      return bmpText(bytes) ?? fail(invalid('invalid BMPString'));
    case StringTag.ia5:
      if (!isAscii(latin1)) throw invalid('invalid IA5String');
      return latin1;
    case StringTag.numeric:
      if (!/^[0-9 ]*$/.test(latin1)) throw invalid('invalid NumericString');
      return latin1;
    default:
      throw invalid(`unsupported string type: ${tag}`);
  }
}

function fail(error: Error): never {
  throw error;
}

function bmpText(bytes: Buffer): string | undefined {
  if (bytes.length % 2 !== 0) return undefined;
  const text = Buffer.from(bytes).swap16().toString('utf16le').replace(/\0$/, '');
  return /[\uD800-\uDFFF\uFDD0-\uFDEF\uFFFE\uFFFF]/.test(text) ? undefined : text;
}

/** Whether a text decoded as Latin-1 contains only ASCII. */
export function isAscii(latin1: string): boolean {
  for (let at = 0; at < latin1.length; at++) if (latin1.charCodeAt(at) > 0x7f) return false;
  return true;
}
