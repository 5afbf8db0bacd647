import type { ProgramSettings } from '../../pods/static-pod.js';

/** The programs without which a node is no control plane, by the names of their static pods. */
export const CONTROL_PLANE: readonly string[] = [
  'etcd',
  'kube-apiserver',
  'kube-controller-manager',
  'kube-scheduler',
];

/** A path that a program of a node reads. */
export interface Need {
  readonly path: string;
  /** The name of the program. */
  readonly neededBy: string;
  /** Whether the control plane needs that program. */
  readonly isEssential: boolean;
  /**
   * What follows if the path is missing. `fatal`: an essential program does not start. `notable`:
   * some program may fail. `harmless`: many nodes lack it.
   */
  readonly lack: 'fatal' | 'notable' | 'harmless';
  /**
   * - `all`: a file, or a directory with its content
   * - `volume`: the same, but the program may read only a part of it
   * - `file`: only a file, because a directory there may hold data
   * - `empty-file`, `empty-directory`: it must exist, but its content is data or logs
   */
  readonly extent: 'all' | 'volume' | 'file' | 'empty-file' | 'empty-directory';
  /** The flag, variable or field that names it, if one does. */
  readonly setting?: string | undefined;
  /** Whether that setting is unknown. Its value then counts as needed if it is an existing file. */
  readonly isPresumed?: boolean;
}

export type Setting = readonly [name: string, value: string];

export interface Volume {
  readonly mountPath: string;
  /** Undefined unless it is a `hostPath`. */
  readonly hostPath: string | undefined;
  readonly hostPathType?: string | undefined;
  readonly isReadOnly: boolean;
}

/** A container of a static pod, or a service of the host. */
export interface Program {
  readonly name: string;
  readonly isEssential: boolean;
  /** The manifest, unit or other file that starts it. */
  readonly source: string;
  /** The name of its systemd unit, if it has one. */
  readonly unit?: string | undefined;
  /** The user of its unit; undefined for root. */
  readonly user?: string | undefined;
  /** Its variables, then its flags. An argument that is no flag has the name ''. */
  readonly settings: readonly Setting[];
  readonly image?: string | undefined;
  /** Undefined for a program that sees the files of the host. */
  readonly volumes: readonly Volume[] | undefined;
  readonly workingDirectory?: string | undefined;
  /** What it reads although no setting names it, such as its unit or a default file. */
  readonly ownNeeds: readonly OwnNeed[];
  /** Why it does not start with those files. */
  readonly refusals?: readonly string[];
}

interface OwnNeed extends Pick<Need, 'path' | 'lack' | 'extent'> {
  /** Whether it is a configuration whose fields are among the program's settings already. */
  readonly isApplied?: boolean;
}

/** A program with the settings that are in force, also those of its configuration file. */
export interface ConfiguredProgram extends Program, ProgramSettings {
  /** False if its configuration file cannot be read, so that any setting may be in there. */
  readonly hasAllSettings: boolean;
}

/** Returns the lack of a file that a program does not start without. */
export function lackFor({ isEssential }: Pick<Program, 'isEssential'>): Need['lack'] {
  return isEssential ? 'fatal' : 'notable';
}

export function isPlaceholder({ extent }: Pick<Need, 'extent'>): boolean {
  return extent === 'empty-file' || extent === 'empty-directory';
}
