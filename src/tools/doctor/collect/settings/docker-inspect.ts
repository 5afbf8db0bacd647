/** Reads the output of `docker inspect` or `podman inspect`. */

import { isPlainList, type PlainValue } from '../../../../base/plain-value.js';
import { listAt, objectAt, textAt, valueAt } from '../../../decoding/object-fields.js';
import type { Word } from '../../../pods/written.js';
import type { Platform } from '../../start-facts.js';
import { launchOfContainer, variableOf, volumeOf } from './container.js';
import type { Launch } from './launch.js';
import { type Located, within } from './located-yaml.js';

/** Returns a launch for each container that runs etcd. */
export async function launchesOfInspection(document: Located): Promise<Launch[]> {
  const { value, placeOf } = document;
  if (isPlainList(value)) {
    const items = value.map((item, at) => launchesOfInspection(within(document, [at], item)));
    return (await Promise.all(items)).flat();
  }
  if (valueAt(value, 'Config') === undefined) return [];
  const words = (...path: string[]): Word[] =>
    listAt(value, ...path).map((text, at) => ({ text: String(text), ...placeOf(...path, at) }));
  // `Path` and `Args` are what really runs: the entry point and the command together.
  const program = textAt(value, 'Path');
  // A running container also has the ports that Docker has chosen for it.
  const bindings = {
    ...objectAt(value, 'HostConfig', 'PortBindings'),
    ...objectAt(value, 'NetworkSettings', 'Ports'),
  };
  const launch = await launchOfContainer({
    platform: platformOfContainer(value),
    image: { text: textAt(value, 'Config', 'Image') ?? '', ...placeOf('Config', 'Image') },
    entrypoint: program ? [{ text: program, ...placeOf('Path') }] : words('Config', 'Entrypoint'),
    command: program ? words('Args') : words('Config', 'Cmd'),
    variables: words('Config', 'Env').map((word) => variableOf(word)),
    volumes: listAt(value, 'Mounts').map((mount, at) => {
      const text = `${textAt(mount, 'Source') ?? ''}:${textAt(mount, 'Destination')}`;
      return {
        ...volumeOf({ text, ...placeOf('Mounts', at) }),
        isReadOnly: textAt(mount, 'RW') === 'false',
      };
    }),
    user: {
      name: textAt(value, 'Config', 'User'),
      groups: listAt(value, 'HostConfig', 'GroupAdd').map(String),
      namespace: textAt(value, 'HostConfig', 'UsernsMode'),
    },
    network: textAt(value, 'HostConfig', 'NetworkMode'),
    ports: Object.keys(bindings).map((port) => {
      const [binding] = listAt(bindings, port);
      return `${textAt(binding, 'HostIp') ?? ''}:${textAt(binding, 'HostPort')}:${port}`;
    }),
    gaps: [],
  });
  return launch === undefined ? [] : [launch];
}

function platformOfContainer(container: PlainValue): Platform {
  const label = (name: string) =>
    textAt(container, 'Config', 'Labels', `com.docker.compose.${name}`);
  const [service, files] = [label('service'), label('project.config_files')?.split(',')];
  if (service && files) return { kind: 'compose', service, files, project: label('project') };
  return {
    kind: 'docker',
    program: valueAt(container, 'OCIRuntime') === undefined ? 'docker' : 'podman',
    container: textAt(container, 'Name')?.replace(/^\//, '') ?? 'CONTAINER',
  };
}
