import { CopyCommand } from '../cli/write/copy-command.js';

/** `mv`, which only etcdkit has. */
export default class Mv extends CopyCommand {
  static override summary = 'Renames a key, or all keys with a prefix';
  static override description =
    'Copies all keys as "cp" does, and then deletes each old key that still equals its copy. For a moment both names exist; never does neither. It can be repeated after an interruption. The exit code is 7 if another client changed a key meanwhile; that key is named and not deleted.';
  static override usage = 'mv [options] <key or prefix> <key or prefix>';
  static override examples = ['<%= config.bin %> mv /app/old/ /app/new/ --prefix --dry-run'];

  protected override readonly deletesOriginals = true;
}
