import { SECTIONS } from './flag-table.js';

/** The usage text, printed on stderr with every syntax error. */
export const USAGE = `Usage:

  etcd [flags]
    Run a member of a cluster.

  etcd --version
    Print the version.

  etcd -h | --help
    List all flags with their defaults.

  etcd --config-file
    Take all settings from this YAML file; flags and ETCD_* variables then have no effect.

  etcd gateway
    Forward TCP connections to the members of a cluster.

  etcd grpc-proxy
    Serve etcd's gRPC API in front of a cluster.

`;

/** Returns the help for all flags by section, printed on stdout for `--help`. */
export function flagHelp(): string {
  const texts = Object.entries(SECTIONS).map(([section, flags]) => {
    const shown = Object.entries(flags).filter(([, { hidden }]) => hidden !== true);
    const lines = shown.map(
      ([name, { defaultText, description }]) =>
        `  --${name} '${defaultText}'\n    ${description}\n`,
    );
    return `${section}:\n${lines.join('')}`;
  });
  return `${texts.join('\n')}\n`;
}
