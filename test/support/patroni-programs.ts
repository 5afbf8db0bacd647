import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';

/** Debian keeps the server programs of each release of PostgreSQL here, outside of PATH. */
const RELEASES = '/usr/lib/postgresql';

export const POSTGRES_PROGRAMS: string | undefined = (
  existsSync(RELEASES) ? readdirSync(RELEASES) : []
)
  .map((release) => join(RELEASES, release, 'bin'))
  .find((directory) => existsSync(join(directory, 'initdb')));

export const hasPatroni: boolean =
  POSTGRES_PROGRAMS !== undefined && existsSync('/usr/bin/patroni');
