/**
 * Reads oclif.manifest.json, in which the build describes every command and its flags. Help,
 * completion and the search for a command use it, so that they need not load the code of all
 * commands.
 */

import { readFileSync } from 'node:fs';
import {
  boolFlag,
  type Flag,
  type FlagKind,
  type Flags,
  INHERITED_GROUP,
  valueFlag,
} from '../../base/flags/declaration.js';
import type { ProgramName, Section } from './programs.js';

/**
 * The properties of a command that are stored in oclif.manifest.json, so that they are known
 * without loading the command's code.
 */
export interface ManifestCommand {
  readonly id: string;
  /** `user` for the command of a plugin. */
  readonly pluginType?: string | undefined;
  readonly summary?: string;
  readonly description?: string;
  readonly usage: string;
  readonly examples?: readonly string[];
  readonly hidden?: boolean;
  readonly hasShortcut?: boolean;
  readonly connects?: boolean;
  readonly knownAs?: readonly string[];
  readonly formats?: readonly string[];
  readonly section: Section;
  readonly programs: readonly ProgramName[];
  readonly etcdkitFlags?: readonly string[];
  readonly flags: Readonly<Record<string, ManifestFlag>>;
}

/** A flag as oclif writes it to the manifest. */
export interface ManifestFlag {
  readonly type: 'boolean' | 'option';
  readonly char?: string;
  readonly aliases?: readonly string[];
  readonly description?: string;
  readonly default?: string;
  readonly helpValue?: string;
  readonly helpGroup?: string;
  readonly hidden?: boolean;
  readonly options?: readonly string[];
  readonly secret?: Flag['secret'];
}

/** The commands of the program, keyed by oclif id (`lease:grant`). */
export type ManifestCommands = Readonly<Record<string, ManifestCommand>>;

/** Reads the manifest that the build wrote. */
export function readManifest(location: URL): ManifestCommands {
  const manifest: { commands: ManifestCommands } = JSON.parse(readFileSync(location, 'utf8'));
  return manifest.commands;
}

/** Converts flags from the manifest back to the form in which the command declares them. */
export function declaredFlags(flags: ManifestCommand['flags']): Flags {
  return Object.fromEntries(
    Object.entries(flags).map(([name, flag]) => {
      const { description = '', char, options, helpGroup, hidden = false } = flag;
      const extras = {
        ...(char === undefined ? {} : { short: char }),
        ...(options === undefined ? {} : { values: options }),
        ...(flag.secret === undefined ? {} : { secret: flag.secret }),
        aliases: flag.aliases ?? [],
        inherited: helpGroup === INHERITED_GROUP,
        hidden,
        // `mayBeSwitch` says that a flag's value is optional. The manifest has no field for that,
        // but such a flag is recognized by its empty `helpValue`.
        mayBeSwitch: flag.helpValue === '',
      };
      if (flag.type === 'boolean') return [name, boolFlag(description, extras)];
      const kind = (flag.helpValue || 'string') as Exclude<FlagKind, 'bool'>;
      return [name, valueFlag(kind, flag.default ?? '', description, extras)];
    }),
  );
}

/** A flag as help pages show it. */
export interface HelpFlag {
  readonly name: string;
  readonly short: string | undefined;
  /** Go's name of the value type, shown after the flag; empty for booleans. */
  readonly valueName: string;
  readonly description: string;
  /** The default value as shown; undefined for the zero value. */
  readonly shownDefault: string | undefined;
  readonly inherited: boolean;
  readonly hidden: boolean;
}

/**
 * Converts a flag to the form that help pages need. The flag may be declared in code or read from
 * the manifest.
 */
export function helpFlag(name: string, flag: Flag | ManifestFlag): HelpFlag {
  const valueName = flag.type === 'boolean' ? '' : (flag.helpValue ?? 'string');
  const defaultText = 'defaultText' in flag ? flag.defaultText : (flag.default ?? 'false');
  return {
    name,
    short: flag.char,
    valueName: String(valueName),
    description: flag.description ?? '',
    shownDefault: shownDefault(String(valueName), String(defaultText)),
    inherited: flag.helpGroup === INHERITED_GROUP,
    hidden: flag.hidden === true,
  };
}

function shownDefault(valueName: string, text: string): string | undefined {
  if (valueName === 'string') return text === '' ? undefined : `"${text}"`;
  if (valueName === 'strings') return text === '' ? undefined : `[${text}]`;
  return ['false', '0', '0s', ''].includes(text) ? undefined : text;
}
