import type { Span, Time } from './api.js';

/*
 * Formats keys, numbers, sizes and times for the page of `etcdkit ui`. Keys arrive from the server
 * as strings with one character for each byte, and are converted here.
 */

/** Characters that are invisible, or that change the direction of the text around them. */
const UNPRINTABLE = /[\p{C}\p{Zl}\p{Zp}]/gu;
const BYTE_UNITS = ['B', 'kB', 'MB', 'GB', 'TB'];

/** Returns the UTF-8 of a text, with one character for each byte. */
export function toBytes(text: string): string {
  return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join('');
}

/** The inverse of {@link toBytes}. Returns undefined if the bytes are not UTF-8. */
export function fromBytes(bytes: string): string | undefined {
  const array = Uint8Array.from(bytes, (byte) => byte.charCodeAt(0));
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(array);
  return toBytes(text) === bytes ? text : undefined;
}

function escaped(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u{${code.toString(16)}}`;
}

/** Escapes the unprintable characters of a text, other than line breaks and tabs. */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, (found) => (/[\n\t]/.test(found) ? found : escaped(found)));
}

/** Returns a key as one line. A key with escapes is quoted, so that no two keys look the same. */
export function shownKey(key: string): string {
  const text = fromBytes(key);
  if (text !== undefined && text.search(UNPRINTABLE) < 0 && !text.startsWith('"')) return text;
  const quoted = (text ?? key).replace(/["\\]/g, '\\$&');
  return `"${quoted.replace(text === undefined ? /[^ -~]/g : UNPRINTABLE, escaped)}"`;
}

export function numberText(number: number): string {
  return number.toLocaleString('en-US');
}

/** Returns `1 key` or `2 keys`. */
export function countText(count: number, noun: string): string {
  return `${numberText(count)} ${noun}${count === 1 ? '' : 's'}`;
}

export function bytesText(bytes: number, isEstimate = false): string {
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  const amount = bytes / 1000 ** power;
  const digits = power > 0 && amount < 9.95 ? 1 : 0;
  return `${isEstimate ? 'about ' : ''}${amount.toFixed(digits)} ${BYTE_UNITS[power]}`;
}

export function spanText({ from, to }: Span): string {
  return from === to ? `revision ${from}` : `revisions ${from} to ${to}`;
}

export function ageText(millis: number): string {
  const seconds = Math.max(1, Math.round(millis / 1000));
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`;
}

// The Swedish locale is used because it writes dates and times as ISO 8601 does.
const dayOf = (millis: number): string => new Date(millis).toLocaleDateString('sv');

/** Formats a time in the local zone. The date is left out if it is on the same day as `beside`. */
export function clockText(millis: number, beside = Date.now()): string {
  const clock = new Date(millis).toLocaleTimeString('sv');
  return dayOf(millis) === dayOf(beside) ? clock : `${dayOf(millis)} ${clock}`;
}

/** Returns a time, or the bounds of an estimate. Empty if nothing is known. */
export function timeText({ notBefore, notAfter, isExact, isDoubtful }: Time): string {
  if (isDoubtful) return `${timeText({ notBefore, notAfter, isExact })} (doubtful)`;
  const latest = notAfter === undefined ? undefined : Math.ceil(notAfter / 1000) * 1000;
  if (notBefore === undefined) return latest === undefined ? '' : `before ${clockText(latest)}`;
  if (latest === undefined) return `after ${clockText(notBefore)}`;
  if (isExact) return clockText(notBefore);
  return `between ${clockText(notBefore)} and ${clockText(latest, notBefore)}`;
}

/**
 * Adds the browser's time zone to a time that the user has typed. The server interprets the text,
 * and behind an SSH tunnel it may be in another zone.
 */
export function withZone(typed: string): string {
  const [, day = dayOf(Date.now()), clock] =
    /^(?:(\d{4}-\d\d-\d\d)[T ])?(\d\d?:\d\d(?::\d\d)?)$/.exec(typed) ?? [];
  const local = `${day}T${clock?.replace(/^\d:/, '0$&')}`;
  const minutes = -new Date(local).getTimezoneOffset();
  if (Number.isNaN(minutes)) {
    // The text is not of the form `14:30` or `2026-01-31 14:30`. If it ends with a day or a time of
    // day, such as `yesterday` or `3pm`, it gets the zone's name. A revision, a duration or a text
    // with its own zone stays as it is.
    const isLocal =
      /((yester|to|mon|tues|nes|thurs|fri|tur|sun)day|noon|\d ?[ap]m|[-/.]\d\d?[-/.]\d+|^[a-z]+ +\d\d?|[ T]\d\d?:[\d:.,]+)$/i;
    return isLocal.test(typed)
      ? `${typed} ${Intl.DateTimeFormat().resolvedOptions().timeZone}`
      : typed;
  }
  const offset = new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
  return `${local}${minutes < 0 ? '-' : '+'}${offset}`;
}
