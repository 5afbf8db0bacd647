/** What `docker run`, a Compose file and `docker inspect` all describe: one container. */

import { posix, resolve } from 'node:path';
import { joinHostPort } from '../../../../protocol/net/address.js';
import type { Variable, Word } from '../../../pods/written.js';
import type { Volume } from '../../start-facts.js';
import type { ContainerUser, Launch } from './launch.js';
import { serverOfContainer } from './server-command.js';

interface Container extends Pick<Launch, 'platform' | 'request'> {
  readonly user: ContainerUser;
  readonly image: Word;
  /** Empty if that of the image is used. */
  readonly entrypoint: readonly Word[];
  readonly command: readonly Word[];
  readonly variables: readonly Variable[];
  readonly volumes: readonly Volume[];
  readonly network: string | undefined;
  /** Each as for `docker run -p`. */
  readonly ports: readonly string[];
  readonly gaps: readonly string[];
}

/** `[HOST:]PUBLISHED[-LAST]:PORT[-LAST]`, for TCP. */
const PORT_MAPPING = /^(?:\[?([\da-f.:]*)\]?:)?(\d+)(?:-(\d+))?:(\d+)(?:-(\d+))?(?:\/tcp)?$/i;
/** The ports of a longer range count as unknown. */
const MAX_RANGE_PORTS = 1000;

/** Returns undefined if the container runs another program. */
export async function launchOfContainer(container: Container): Promise<Launch | undefined> {
  const { image, entrypoint, command, variables, volumes, platform } = container;
  const server = await serverOfContainer(image.text, entrypoint, command, variables);
  if (server === undefined) return undefined;
  const hasOwnNetwork = container.network !== 'host';
  return {
    ...server,
    form: 'container',
    platform,
    volumes,
    image: { name: image.text, file: image.file, line: image.line },
    containerUser: container.user,
    request: container.request,
    hasOwnNetwork,
    publishedPorts: hasOwnNetwork
      ? Object.fromEntries(container.ports.flatMap(publishedBy))
      : undefined,
    gaps: [...server.gaps, ...container.gaps],
  };
}

/**
 * Returns each port of the container in a mapping, with its address on this machine. There is none
 * if Docker chooses the published port, freely or from a range.
 */
function publishedBy(mapping: string): [port: number, address: string][] {
  const [, host, outer, lastOuter = outer, inner, lastInner = inner] =
    PORT_MAPPING.exec(mapping) ?? [];
  if (inner === undefined) return [];
  const count = Number(lastInner) - Number(inner) + 1;
  if (count !== Number(lastOuter) - Number(outer) + 1 || count > MAX_RANGE_PORTS) return [];
  return Array.from({ length: count }, (_, at) => [
    Number(inner) + at,
    joinHostPort(host || '0.0.0.0', String(Number(outer) + at)),
  ]);
}

/**
 * Reads `[SOURCE:]TARGET[:OPTIONS]`. Only Docker knows where a named volume is.
 * @param base the directory to which a relative source refers, if that is known
 */
export function volumeOf({ text, line }: Word, base?: string): Volume {
  const [first = '', second, options = ''] = text.split(':');
  const [source, target] = second?.startsWith('/') ? [first, second] : ['', first];
  const isPath = source.startsWith('/') || (source.startsWith('.') && base !== undefined);
  const hostPath = isPath ? resolve(base ?? '', source) : undefined;
  const isReadOnly = options.split(',').includes('ro');
  return { mountPath: posix.resolve('/', target), hostPath, isReadOnly, line };
}

/** Reads `NAME=value`. A name alone takes its value from `outer`, the variables of the caller. */
export function variableOf({ text, file, line }: Word, outer: readonly Variable[] = []): Variable {
  const [name = '', ...value] = text.split('=');
  if (value.length > 0) return { name, value: value.join('='), file, line };
  return outer.findLast((each) => each.name === name) ?? { name, value: undefined, file, line };
}
