import type { Flags } from '../../src/base/flags/declaration.js';
import { fileKeys } from '../../src/server/config/config-file-keys.js';
import { SECTIONS } from '../../src/server/config/flag-table.js';
import { code, GENERATED, page, prose, table } from './markdown.js';

/** Returns the page that lists all settings of the server. */
export function serverReference(): string {
  return page([
    GENERATED,
    '# Server settings',
    'These are the settings of etcdkit\'s server. A real etcd 3.7 has them too, unless they are marked "etcdkit only". [Compatibility](../compatibility.md#server-flags) says where the two differ, and lists the [feature gates](../compatibility.md#feature-gates).',
    'The flag `--data-dir` is also the variable `ETCD_DATA_DIR`, and so on for all but `--version`. Setting both is an error, and so is an unknown `ETCD_BACKUP_*` variable.',
    "With `--config-file`, flags and variables have no effect. A key of that YAML file has the flag's name, unless the last column gives another. A dot stands for one level of nesting.",
    ...Object.entries(SECTIONS).flatMap(([title, flags]) => [`## ${title}`, settings(flags)]),
  ]);
}

function settings(flags: Flags): string {
  const keys = new Map(fileKeys(flags).map(({ name, path }) => [name, path]));
  const rows = Object.entries(flags)
    .filter(([, { hidden }]) => hidden !== true)
    .map(([name, { defaultText, description = '', since }]) => [
      code(`--${name}`),
      code(defaultText),
      prose(description) + (since === undefined ? ' (etcdkit only)' : ''),
      keyCell(name, keys.get(name)),
    ]);
  return table(['flag', 'default', 'meaning', 'YAML key'], rows);
}

function keyCell(name: string, path: string | undefined): string {
  if (path === undefined) return 'none';
  return path === name ? '' : code(path);
}
