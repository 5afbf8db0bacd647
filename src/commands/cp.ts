import { CopyCommand } from '../cli/write/copy-command.js';

/** `cp`, which only etcdkit has. */
export default class Cp extends CopyCommand {
  static override summary = 'Copies a key, or all keys with a prefix';
  static override description =
    'The copies get the values and leases of the originals. If a new name is taken by another value, nothing is written. It can be repeated after an interruption. The exit code is 7 if another client changed a copy meanwhile.';
  static override usage = 'cp [options] <key or prefix> <key or prefix>';
  static override examples = ['<%= config.bin %> cp /app/ /app-test/ --prefix'];

  protected override readonly deletesOriginals = false;
}
