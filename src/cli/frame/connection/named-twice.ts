/**
 * A command line can name its cluster with `--context`, `--kubeadm` or `--static-pod` while a
 * variable such as ETCDCTL_ENDPOINTS names one too. Neither may win: the variable may be a forgotten
 * one for production, or it may keep a script off production, as under `exec`. So the command runs
 * only if both name the same cluster.
 */

import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { shownText } from '../../../base/shown-key.js';
import { withoutUrlSecrets } from '../../../base/url-secrets.js';
import type { CallOptions } from '../../../client/caller.js';
import { Client, type InternalClientOptions } from '../../../client/client.js';
import { diagnosisText } from '../../../client/diagnosis.js';
import { addressOf } from '../../../client/endpoint.js';
import { diagnosesOf, errorText } from '../../../client/errors.js';
import { kinshipOf } from '../../../client/same-cluster.js';
import { CommandFailure, ExitCode } from '../../exit.js';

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
      hint: why ? `${why}\n${remedy}` : remedy,
    });
    this.variables = variables;
    this.flags = flags;
  }
}

function flagList({ names }: Naming): string {
  return names.map((name) => `--${name}`).join(' and ');
}

export class NamedTwice {
  readonly #variables: Naming;
  readonly #flags: Naming;
  #agreed: Promise<readonly string[]> | undefined;

  constructor(variables: Naming, flags: Naming) {
    this.#variables = variables;
    this.#flags = flags;
  }

  /**
   * Returns the endpoints to connect to in place of `options.endpoints`. The first use of one of the
   * variable's endpoints compares the clusters; a command that reads only files never gets here.
   * @throws AmbiguousCluster
   */
  async checked(
    options: InternalClientOptions & { readonly endpoints: readonly string[] },
    callOptions: () => CallOptions,
  ): Promise<readonly string[]> {
    const own = this.#variables.endpoints;
    if (!options.endpoints.some((endpoint) => own.includes(endpoint))) return options.endpoints;
    this.#agreed ??= this.#compare(options, callOptions);
    const agreed = await this.#agreed;
    return options.endpoints.map((endpoint) => agreed[own.indexOf(endpoint)] ?? endpoint);
  }

  /** Returns the endpoints that stand for those of the variable. */
  async #compare(
    options: InternalClientOptions,
    callOptions: () => CallOptions,
  ): Promise<readonly string[]> {
    const [variables, flags] = [this.#variables, this.#flags];
    const addresses = flags.endpoints.map(addressOf);
    if (variables.endpoints.every((each) => addresses.includes(addressOf(each))))
      return variables.endpoints;
    const both = `${variables.names.join(' and ')} (${variables.endpoints}) and ${flagList(flags)} (${flags.endpoints})`;
    // The login may belong to only one of the clusters, so it is sent to neither.
    const { user: _user, password: _password, token: _token, ...anonymous } = options;
    const first = new Client({ ...anonymous, endpoints: flags.endpoints });
    const second = new Client({ ...anonymous, endpoints: variables.endpoints });
    const kinship = await kinshipOf(first, second, callOptions, nodeClock)
      .catch((error: unknown) => {
        const why = diagnosesOf(error).map(diagnosisText).join('\n') || errorText(error);
        const message = `cannot tell whether ${both} name the same cluster`;
        throw new AmbiguousCluster(ExitCode.BadConnection, message, variables, flags, why);
      })
      .finally(() => {
        first.close();
        second.close();
      });
    if (kinship === 'different') {
      const message = `${both} name different clusters`;
      throw new AmbiguousCluster(ExitCode.BadArguments, message, variables, flags);
    }
    // Two new clusters with the same settings cannot be told apart. The address that the user has
    // typed is right if they are one, and is the smaller harm if they are two.
    const isOneMember =
      kinship === 'same-member' && flags.endpoints.length + variables.endpoints.length === 2;
    return isOneMember ? flags.endpoints : variables.endpoints;
  }
}
