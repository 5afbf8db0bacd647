import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { requireNoShortfall } from '../base/shortfall.js';
import { withoutUrlSecrets } from '../base/url-secrets.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { decodeOptions, PROVIDER_CONFIG_FLAG } from '../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { manifestJson, manifestText } from '../cli/kubernetes/manifest-report.js';
import { withNamedObject } from '../cli/kubernetes/named-object.js';
import {
  OBJECT_FLAGS,
  requireDecided,
  selectionOf,
  selectionScope,
} from '../cli/kubernetes/selection-flags.js';
import { repeatedLine } from '../cli/program/guess/repeated-line.js';
import { stateAt } from '../cli/sources/chosen-time.js';
import { LOG_FLAGS } from '../cli/sources/log-flags.js';
import { LISTING_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames, stateRequest } from '../cli/sources/state-request.js';
import { ALL_OBJECTS } from '../tools/decoding/object-selector.js';
import { writeManifests } from '../tools/kubernetes/manifests/write-manifests.js';

const FLAGS = {
  to: valueFlag('string', '', 'directory for the files, which must be new or empty', {
    ifRepeated: 'refuse',
  }),
  ...OBJECT_FLAGS,
  'show-secrets': boolFlag('also write Secrets, with their contents'),
  'omit-secrets': boolFlag('leave Secrets out'),
  ...PROVIDER_CONFIG_FLAG,
  ...LISTING_FLAGS,
  ...LOG_FLAGS,
};

/** `manifests`, which only etcdkit has: writes Kubernetes objects as files for `kubectl apply`. */
export default class Manifests extends SourceCommand<typeof FLAGS> {
  static override summary = 'Writes Kubernetes objects as YAML files for kubectl apply';
  static override description =
    'Writes the Kubernetes objects of the cluster, or of a snapshot, backup, data directory or endpoint, as a tree of YAML files that "kubectl apply" accepts in any cluster. --rev reads an earlier revision of any source. Removes what the cluster has assigned (UIDs, status, addresses), leaves out what Kubernetes recreates, and adds the cluster-scoped objects that the selected ones need. If Secrets are selected, --show-secrets or --omit-secrets must say whether to write them. Exits with 7 if an object could not be written.';
  static override knownAs = ['export|dump KIND => --kind KIND --to DIR'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'manifests [options] --to <directory>';
  static override examples = [
    '<%= config.bin %> manifests --from backup.db --namespace shop --show-secrets --to shop',
    '# One object as it was at an earlier revision\n<%= config.bin %> manifests --rev 1200 -n shop --kind deploy --name web --to web',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override writesToPath = true;
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const named = withNamedObject(selectionOf(flags), positionals);
    const [name, surplus] = named.positionals;
    const names = sourceNames(flags.from, name);
    if (surplus !== undefined)
      throw badArguments(withoutUrlSecrets(`two sources are given: ${name} and ${surplus}`));
    const directory = flags.to;
    if (directory === '' || directory === '-') {
      throw badArguments('manifests needs --to: the directory for the files');
    }
    if (flags['show-secrets'] && flags['omit-secrets'])
      throw badArguments('--show-secrets cannot be combined with --omit-secrets');
    const lineWith = (flag: string): string =>
      repeatedLine('manifests', this.argv, this.declaredFlags(), flag, this.terminal);
    const format = this.requireFormat();
    const { request, wanted } = await stateRequest(names, {
      terminal: this.terminal,
      flags,
      format,
    });
    const selection = named.selection ?? ALL_OBJECTS;
    const decoding = await decodeOptions(flags);
    await this.withKeys([request], selectionScope(selection), async ([source]) => {
      const past = await stateAt(source, wanted, {
        selection,
        terminal: this.terminal,
        decoding,
      });
      const { revision } = past;
      const summary = await writeManifests(past, directory, {
        selection,
        decoding,
        onProblem: (line) => this.terminal.error(`${line}\n`),
        omitsSecrets: flags['omit-secrets'],
        secretsHint: `To write them:\n  ${lineWith('--show-secrets')}\nTo leave them out:\n  ${lineWith('--omit-secrets')}`,
      });
      const report = { ...summary, directory, revision };
      await this.write(format === 'json' ? manifestJson(report) : manifestText(report));
      requireNoShortfall(summary.shortfalls);
      requireDecided(selection);
      if (summary.written.size === 0) {
        throw new CommandFailure(ExitCode.Error, 'all selected objects were left out', {
          hint: 'to write one anyway, select it with --kind and --name; a Secret needs --show-secrets',
        });
      }
    });
  }
}
