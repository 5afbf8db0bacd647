import { isUtf8 } from 'node:buffer';
import { argumentBytes } from './argument-bytes.js';
import { isPrintable } from './go-format.js';

/**
 * Quotes an argument, if necessary, so that a shell passes it on unchanged. Normally uses single
 * quotes. An argument with control characters or invalid UTF-8 is written as `$'...'`, which bash,
 * zsh and ksh support.
 */
export function shellWord(argument: string): string {
  if (/^[\w./:@%+=,-]+$/.test(argument)) return argument;
  const bytes = argumentBytes(argument);
  if (isUtf8(bytes) && isPrintable(argument)) return `'${argument.replaceAll("'", `'\\''`)}'`;
  const escaped = bytes.toString('latin1').replace(/[^\x20-\x7e]|['\\]/g, (character) => {
    return `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
  });
  return `$'${escaped}'`;
}
