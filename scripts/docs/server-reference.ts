import type { Flags } from '../../src/base/flags/declaration.js';
import { fileKeys } from '../../src/server/config/config-file-keys.js';
import { environmentName } from '../../src/server/config/environment.js';
import { SECTIONS } from '../../src/server/config/flag-table.js';
import { code, GENERATED, page, prose, table } from './markdown.js';

/** Returns the page that lists all settings of the server. */
export function serverReference(): string {
  return page([
    GENERATED,
    '# Server settings',
    '`etcdkit serve` and `etcd` take each setting from a flag, from a variable, or from the YAML file that `--config-file` names. With a file, flags and variables have no effect. Setting both a flag and its variable is an error, and so is an unknown `ETCD_BACKUP_*` variable. Other unknown variables are logged without their values. A dot in a YAML key stands for one level of nesting.',
    'Settings marked "etcdkit only" are unknown to etcd. [Compatibility](../compatibility.md#server-flags) says where the others differ from etcd, and lists the [feature gates](../compatibility.md#feature-gates).',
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
      // The server ignores ETCD_VERSION.
      name === 'version' ? '' : code(environmentName(name)),
      code(keys.get(name) ?? ''),
    ]);
  return table(['flag', 'default', 'meaning', 'variable', 'YAML key'], rows);
}
