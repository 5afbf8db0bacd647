import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';
import type { Session } from '../cli/connection/session.js';
import { decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { GET_FLAGS, GET_USAGE, type GetFlags, rangeRequest } from '../cli/etcdctl/kv/get.js';
import { badArguments } from '../cli/exit.js';
import { ENCODING_FLAGS } from '../cli/output/encoding-flags.js';
import { writeOutput } from '../cli/output/output.js';
import { type OutputFormat, RESPONSE_FORMATS } from '../cli/output/output-format.js';
import type { Printer } from '../cli/output/printer.js';
import type { ExtendedGet } from '../cli/read/extended-get.js';
import { OWN_GET_FLAGS } from '../cli/read/get-flags.js';
import type { RangePart } from '../tools/read/range-question.js';

const FLAGS = { ...GET_FLAGS, ...ENCODING_FLAGS, ...OWN_GET_FLAGS };

/**
 * `get` (etcd: etcdctl/ctlv3/command/get_command.go). With etcdctl's flags it sends one range
 * request to the cluster. etcdkit's own flags, such as `--time` and `--from`, need more work, which
 * `ExtendedGet` does.
 */
export default class Get extends ClientCommand<typeof FLAGS> {
  static override summary = 'Prints keys and their values';
  static override knownAs = [
    'cat|read|show|fetch|print|view|mget|hget KEY',
    'describe|inspect|stat|ttl|pttl|type KEY => KEY -w yaml # To see a key with its revisions and its lease',
    'exists KEY => KEY --keys-only # To see whether a key exists',

    'keys|scan GLOB => GLOB --prefix --keys-only # To list all keys with a prefix',
    "keys|scan|tree|ls-files|ls-tree [KEY=''] => KEY --prefix --keys-only # To list all keys with a prefix",
    'scan NUMBER match GLOB => GLOB --prefix --keys-only # To list all keys with a prefix',
    "scan NUMBER => '' --prefix --keys-only # To list all keys",
    "ls|list [KEY=''] -R|-r|--recursive|--recurse => KEY --prefix --keys-only # To list the keys of all levels",
    "dbsize|count [KEY=''] => KEY --prefix --count-only -w fields # To count keys",
    'export|dump [KEY=\'\'] => KEY --prefix -w jsonl # To export keys in a form that "import" reads',
    'get KEY --keys => KEY --prefix --keys-only',
    'hgetall FOLDER => FOLDER --prefix',
    'get|describe|show KIND => --kind KIND -w k8s # To show Kubernetes objects',
    'get|describe|show KIND NAME => --kind KIND --name NAME -w k8s # To show a Kubernetes object',
  ];
  static override formats = [...RESPONSE_FORMATS, 'csv', 'k8s', 'raw'] as const;
  static override usage = GET_USAGE;
  static override examples = [
    '<%= config.bin %> get greeting',
    '<%= config.bin %> get /app/ --prefix --keys-only',
    '# The earlier value\n<%= config.bin %> get greeting --rev 2',
    '# One JSON object per key, with readable keys and values\n<%= config.bin %> get /app/ --prefix -w jsonl',
    '# Kubernetes objects\n<%= config.bin %> get /registry/pods/ --prefix -w k8s',
  ];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;
  static override etcdkitFlags = Object.keys(OWN_GET_FLAGS);
  static override hasShortcut = true;
  protected override readonly moreFormats = ['csv', 'jsonl', 'k8s', 'raw', 'yaml'] as const;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals, given } = input;
    const isEtcdkit = this.invocation.program === 'etcdkit';
    if (isEtcdkit && positionals[1] !== undefined) {
      const { requireRangeEnd } = await import('../cli/sources/key-or-source.js');
      await requireRangeEnd({ ...input, name: 'get', argv: this.argv, terminal: this.terminal });
    }
    if (Get.etcdkitFlags.some((name) => given.has(name))) {
      const get = await loadExtendedGet(input);
      return this.withSession((session, printer) => {
        this.checkFormat(printer.format);
        checkValues(flags, printer.format);
        return this.#runExtended(get, flags, session, printer);
      });
    }
    const request = rangeRequest(positionals, flags);
    await this.withClient('before-setup', async ({ client, printer, session, options }) => {
      checkValues(flags, printer.format);
      // The cluster may have compacted the revision of `--rev`. If the context names backups or a
      // data directory, the revision can still be read from there.
      const olderHistory = session.context?.backups ?? session.context?.['data-dir'];
      if (isEtcdkit && olderHistory && flags.rev > 0) {
        return this.#runExtended(await loadExtendedGet(input), flags, session, printer);
      }
      const response = await client.kv[flags.stream ? 'rangeStream' : 'range'](request, options);
      await this.#print({ response, isFirst: true, isLast: true }, flags, printer);
    });
  }

  #runExtended(
    get: ExtendedGet,
    flags: ParsedArguments<typeof FLAGS>['flags'],
    session: Session,
    printer: Printer,
  ): Promise<void> {
    const reader = { session, terminal: this.terminal, flags, format: printer.format };
    return get.run(reader, (part) => this.#print(part, flags, printer));
  }

  async #print(part: RangePart, flags: GetFlags, printer: Printer): Promise<void> {
    const { response, isFirst, isLast } = part;
    // The two checks of flags below come after the request, because etcdctl also makes them only
    // once the server has answered.
    if (flags['count-only'] && !WITH_COUNT.includes(printer.format)) {
      throw badArguments('--count-only is only for `--write-out=fields`');
    }
    if (flags['print-value-only'] && printer.format !== 'simple') {
      throw badArguments('print-value-only is only for `--write-out=simple`');
    }
    const options = {
      isContinued: !isFirst,
      isUnfinished: !isLast,
      valueOnly: flags['print-value-only'],
      countOnly: flags['count-only'],
      keysOnly: flags['keys-only'],
    };
    await writeOutput(this.terminal, printer.getOutput(response, options));
    if (isLast) requireDecrypted(await decodeOptions(flags));
  }
}

/** Loads the code for etcdkit's own flags of `get`. A plain `get` starts faster without it. */
async function loadExtendedGet(input: ParsedArguments<typeof FLAGS>): Promise<ExtendedGet> {
  const { ExtendedGet } = await import('../cli/read/extended-get.js');
  return new ExtendedGet(input);
}

/** Formats that can print a count. */
const WITH_COUNT: readonly OutputFormat[] = ['fields', 'csv', 'jsonl', 'yaml'];
/** Formats that print only values. */
const ONLY_VALUES: readonly OutputFormat[] = ['k8s', 'raw'];

/** @throws CommandFailure if the format prints only values but the flags exclude values */
function checkValues(flags: GetFlags, format: OutputFormat): void {
  const flag = (['keys-only', 'count-only'] as const).find((name) => flags[name]);
  if (flag === undefined || !ONLY_VALUES.includes(format)) return;
  throw badArguments(`--${flag} cannot be used with -w ${format}, which prints only values`);
}
