/**
 * Returns a shell script that runs the commands of a systemd unit with its variables. `etcdkit` is
 * taken from the PATH.
 */
export function unitScript(unit: string): string {
  const values = (name: string): string[] => unit.match(new RegExp(`(?<=^${name}=).*`, 'gm')) ?? [];
  const lines = [
    'set -a',
    ...values('Environment'),
    ...values('EnvironmentFile').map((path) => `. ${path}`),
    // A command whose failure systemd ignores must succeed here too.
    ...values('ExecStartPre').map((command) => command.replace(/^-/, '')),
    ...values('ExecStart').map((command) => `exec ${command}`),
  ];
  // systemd splits $NAME into words, but not a name in braces.
  return lines
    .join('\n')
    .replaceAll('/usr/local/bin/', '')
    .replace(/\$\{\w+\}/g, '"$&"');
}
