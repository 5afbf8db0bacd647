import { SYSTEM_NAME } from '../../base/platform/process/system-name.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';

/** The release of bbolt whose commands and file format `etcdutl bbolt` follows. */
const BBOLT_VERSION = '1.5.0';

/**
 * `bbolt version`: prints the release of bbolt that these commands follow. It stands in for the
 * same command of bbolt, etcd's storage engine. The line for the Go version shows the Node.js
 * version instead.
 */
export default class BboltVersion extends BboltCommand {
  static override summary = 'Shows which release of bbolt these commands follow';
  static override usage = 'bbolt version';
  static override examples = ['<%= config.bin %> bbolt version'];

  protected override async execute(): Promise<void> {
    await this.write(`bbolt Version: ${BBOLT_VERSION}
Go Version: node${process.versions.node}
Go OS/Arch: ${SYSTEM_NAME}/${process.arch}
`);
  }
}
