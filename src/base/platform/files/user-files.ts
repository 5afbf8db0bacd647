import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';

type Environment = Readonly<Record<string, string | undefined>>;

const PLACES = {
  config: { variable: 'XDG_CONFIG_HOME', inHome: '.config', onWindows: 'APPDATA' },
  state: { variable: 'XDG_STATE_HOME', inHome: '.local/state', onWindows: 'LOCALAPPDATA' },
} as const;

export function homeDirectory(environment: Environment): string {
  return environment.HOME || homedir();
}

/** Returns the directory for this user's settings, or for what the program remembers. */
export function userDirectory(kind: keyof typeof PLACES, environment: Environment): string {
  const { variable, inHome, onWindows } = PLACES[kind];
  const named = [variable, ...(process.platform === 'win32' ? [onWindows] : [])]
    .map((name) => environment[name] ?? '')
    .find((path) => isAbsolute(path));
  return join(named ?? join(homeDirectory(environment), inHome), 'etcdkit');
}

/** Says what a file's mode allows other users. On Windows the mode does not tell. */
export function accessOfOthers(mode: number): {
  readonly reads: boolean;
  readonly writes: boolean;
} {
  const others = process.platform === 'win32' ? 0 : mode;
  return { reads: (others & 0o044) !== 0, writes: (others & 0o022) !== 0 };
}
