import { API_VERSION, BUILD_COMMIT, ETCD_VERSION, PACKAGE_VERSION } from '../base/version.js';
import { BaseCommand } from '../cli/bases/base-command.js';
import type { ProgramName } from '../cli/catalog/programs.js';

/**
 * `version`. When invoked as `etcdctl` or `etcdutl`, it prints the etcd version that etcdkit
 * corresponds to (etcd: etcdctl/ctlv3/command/version_command.go).
 */
export default class Version extends BaseCommand {
  static override summary = 'Prints the version of <%= config.bin %>';
  static override usage = 'version';
  static override examples = ['<%= config.bin %> version'];
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdctl', 'etcdutl'];

  protected override async execute(): Promise<void> {
    const { program } = this.invocation;
    const api = `API version: ${API_VERSION}`;
    const lines =
      program === 'etcdkit'
        ? [
            `etcdkit version: ${PACKAGE_VERSION}`,
            `etcd version: ${ETCD_VERSION}`,
            api,
            `Git SHA: ${BUILD_COMMIT}`,
          ]
        : [`${program} version: ${ETCD_VERSION}`, api];
    this.terminal.out(`${lines.join('\n')}\n`);
  }
}
