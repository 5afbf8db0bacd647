/**
 * A command line can name its cluster with `--context`, `--kubeadm` or `--static-pod` while a
 * variable such as ETCDCTL_ENDPOINTS names one too. Neither may win: the variable may be a forgotten
 * one for production, or it may keep a script off production, as under `exec`. So the command runs
 * only if both name the same cluster. A login that was given for one of the names does not go to
 * the other, not even to compare them.
 */

import { nodeClock } from '../../base/platform/time/node-clock.js';
import { shownText } from '../../base/shown-key.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import type { CallOptions } from '../../client/caller.js';
import { Client, type InternalClientOptions } from '../../client/client.js';
import { diagnosisText } from '../../client/diagnosis.js';
import { isAmong } from '../../client/endpoint.js';
import { diagnosesOf, errorText } from '../../client/errors.js';
import { OwnAddresses } from '../../client/own-addresses.js';
import { headerOf, kinshipOf } from '../../client/same-cluster.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { hasPart, type LoginParts, withoutParts } from './login-scope.js';

/** One way in which the cluster is named, and the endpoints to which it leads. */
interface Naming {
  /** The variables, or the flags without their dashes. */
  readonly names: readonly string[];
  readonly endpoints: readonly string[];
}

/** The command does not run, because it is not known which cluster is meant. */
export class AmbiguousCluster extends CommandFailure {
  readonly variables: Naming;
  readonly flags: Naming;

  constructor(exitCode: number, message: string, variables: Naming, flags: Naming, why?: string) {
    const remedy = `unset ${variables.names.join(' and ')}, or leave out ${flagList(flags)}`;
    super(exitCode, shownText(withoutUrlSecrets(message)), {
      hint: why ? `${withoutUrlSecrets(why)}\n${remedy}` : remedy,
    });
    this.variables = variables;
    this.flags = flags;
  }
}

function flagList({ names }: Naming): string {
  return names.map((name) => `--${name}`).join(' and ');
}

type Options = InternalClientOptions & { readonly endpoints: readonly string[] };

/** The parts of the command's login that were given for each of the two names. */
interface Logins {
  readonly ofVariables: LoginParts;
  readonly ofFlags: LoginParts;
}

const USER: LoginParts = { user: true, certificate: false };

export class NamedTwice {
  readonly #variables: Naming;
  readonly #flags: Naming;
  readonly #logins: Logins;
  #agreed: Promise<readonly string[]> | undefined;

  constructor(variables: Naming, flags: Naming, logins: Logins) {
    this.#variables = variables;
    this.#flags = flags;
    this.#logins = logins;
  }

  /**
   * Returns the endpoints to connect to in place of `options.endpoints`. The first use of one of the
   * variable's endpoints compares the clusters; a command that reads only files never gets here.
   * @throws AmbiguousCluster
   */
  async checked(options: Options, callOptions: () => CallOptions): Promise<readonly string[]> {
    const own = this.#variables.endpoints;
    if (!options.endpoints.some((endpoint) => isAmong(endpoint, own))) return options.endpoints;
    this.#agreed ??= this.#compare(options, callOptions);
    const agreed = await this.#agreed;
    return options.endpoints.map((endpoint) => {
      const at = own.findIndex((each) => isAmong(endpoint, [each]));
      return agreed[at] === own[at] ? endpoint : (agreed[at] ?? endpoint);
    });
  }

  /** Returns the endpoints that stand for those of the variable. */
  async #compare(
    options: InternalClientOptions,
    callOptions: () => CallOptions,
  ): Promise<readonly string[]> {
    const [variables, flags] = [this.#variables, this.#flags];
    if (variables.endpoints.every((each) => isAmong(each, flags.endpoints)))
      return variables.endpoints;
    const { ofVariables, ofFlags } = this.#logins;
    const atFlags = { ...withoutParts(options, ofVariables), endpoints: flags.endpoints };
    const login = async () => atFlags;
    const addresses = new OwnAddresses({ options: atFlags, login, callOptions });
    const mayLogIn = !hasPart(options, ofFlags) || (await addresses.include(variables.endpoints));
    const atVariables = {
      ...(mayLogIn ? options : withoutParts(options, ofFlags)),
      endpoints: variables.endpoints,
    };
    const kinship = await this.#asking([atFlags, atVariables], ([first, second]) =>
      kinshipOf(first as Client, second as Client, callOptions, nodeClock),
    );
    if (kinship === 'different') {
      const message = `${this.#both} name different clusters`;
      throw new AmbiguousCluster(ExitCode.BadArguments, message, variables, flags);
    }
    // Two new clusters with the same settings cannot be told apart. The address that the user has
    // typed is right if they are one, and is the smaller harm if they are two.
    const mayMove = !hasPart(options, ofVariables);
    const isOneMember =
      kinship === 'same-member' && flags.endpoints.length + variables.endpoints.length === 2;
    if (isOneMember && mayMove) return flags.endpoints;
    if (mayLogIn) return variables.endpoints;
    // Any server can claim to be a member. So the command asks that member at the flag's address.
    const twins = mayMove ? await this.#sameMembers(atFlags, atVariables, callOptions) : undefined;
    if (twins !== undefined) return twins;
    const message = `cannot tell whether ${this.#both} name the same cluster`;
    const why = `the cluster does not list ${variables.endpoints}, so its login is not sent there`;
    throw new AmbiguousCluster(ExitCode.BadArguments, message, variables, flags, why);
  }

  /** Returns, for each endpoint of the variable, that of the flag for the same member. */
  async #sameMembers(atFlags: Options, atVariables: Options, callOptions: () => CallOptions) {
    const idsAt = (options: Options) =>
      this.#asking(
        options.endpoints.map((endpoint) => ({ ...options, endpoints: [endpoint] })),
        (clients) => Promise.allSettled(clients.map((client) => headerOf(client, callOptions()))),
      ).then((all) => all.map((each) => (each.status === 'fulfilled' ? each.value.memberId : 0n)));
    const [known, claimed] = await Promise.all([idsAt(atFlags), idsAt(atVariables)]);
    const twins = claimed.flatMap((id) => (id ? (atFlags.endpoints[known.indexOf(id)] ?? []) : []));
    return twins.length === claimed.length ? twins : undefined;
  }

  /** Runs `work` with a client for each of the options. None of them sends a password or a token. */
  async #asking<Result>(
    all: readonly Options[],
    work: (clients: readonly Client[]) => Promise<Result>,
  ): Promise<Result> {
    const clients = all.map((options) => new Client(withoutParts(options, USER)));
    try {
      return await work(clients);
    } catch (error) {
      const why = diagnosesOf(error).map(diagnosisText).join('\n') || errorText(error);
      const message = `cannot tell whether ${this.#both} name the same cluster`;
      throw new AmbiguousCluster(
        ExitCode.BadConnection,
        message,
        this.#variables,
        this.#flags,
        why,
      );
    } finally {
      for (const client of clients) client.close();
    }
  }

  get #both(): string {
    const [variables, flags] = [this.#variables, this.#flags];
    return `${variables.names.join(' and ')} (${variables.endpoints}) and ${flagList(flags)} (${flags.endpoints})`;
  }
}
