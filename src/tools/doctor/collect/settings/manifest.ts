/**
 * Reads how Kubernetes starts etcd: from the manifest of a static pod, or from a pod, a list of pods
 * or a StatefulSet as `kubectl get -o yaml` prints them.
 */

import type { PlainValue } from '../../../../base/plain-value.js';
import { listAt, textAt, valueAt } from '../../../decoding/object-fields.js';
import { containersOf, type PodContainer, type PodText } from '../../../pods/pod-spec.js';
import type { Platform } from '../../start-facts.js';
import { type Launch, unexpandedVariables } from './launch.js';
import { type Located, within } from './located-yaml.js';
import { serverOfContainer } from './server-command.js';

/** Returns a launch for each pod in a document that runs etcd. */
export async function launchesOfPods(document: Located): Promise<Launch[]> {
  const items = listAt(document.value, 'items');
  if (items.length > 0) {
    const pods = items.map((item, at) => launchesOfPods(within(document, ['items', at], item)));
    return (await Promise.all(pods)).flat();
  }
  const template = valueAt(document.value, 'spec', 'template');
  const pod = template === undefined ? document : within(document, ['spec', 'template'], template);
  const containers = containersOf(pod.value).map((container) =>
    launchOf(pod, container, platformOfPod(document.value, container)),
  );
  const launches = (await Promise.all(containers)).filter((each) => each !== undefined);
  // Sidecars often have the member's image and variables, but none of its flags.
  return launches.sort((a, b) => b.words.length - a.words.length).slice(0, 1);
}

async function launchOf(
  pod: Located,
  container: PodContainer,
  platform: Platform,
): Promise<Launch | undefined> {
  const { image, command, args, mounts, user, groups } = container;
  const word = ({ text, path }: PodText) => ({ text, ...pod.placeOf(...path) });
  const variables = container.variables.map(({ path, ...variable }) => {
    return { ...variable, ...pod.placeOf(...path) };
  });
  const server = await serverOfContainer(image.text, command.map(word), args.map(word), variables);
  if (server === undefined) return undefined;
  const isStatic = platform.kind === 'static-pod';
  return {
    ...server,
    form: 'manifest',
    platform,
    gaps: server.gaps.concat(container.hasEnvFrom ? 'the variables that envFrom adds' : []),
    misreadings:
      server.gaps.length > 0 || server.hasShell
        ? []
        : unexpandedVariables(server.words, variables, 'the kubelet', (name) => `$(${name})`),
    image: { name: image.text, ...pod.placeOf(...image.path) },
    volumes:
      isStatic && mounts.length === 0
        ? undefined
        : mounts.map(({ path, ...mount }) => ({ ...mount, line: pod.placeOf(...path).line })),
    hasOwnNetwork: !isStatic && textAt(pod.value, 'spec', 'hostNetwork') !== 'true',
    node: textAt(pod.value, 'spec', 'nodeName'),
    user,
    groups,
  };
}

/** @param object a pod, or an object with a pod template */
function platformOfPod(object: PlainValue, { name: container, mounts }: PodContainer): Platform {
  const [name, namespace, uid] = ['name', 'namespace', 'uid'].map((field) =>
    textAt(object, 'metadata', field),
  );
  if (valueAt(object, 'spec', 'template') !== undefined) {
    return { kind: 'pod', namespace, container, owner: ownerText(textAt(object, 'kind'), name) };
  }
  const [reference] = listAt(object, 'metadata', 'ownerReferences');
  const kind = textAt(reference, 'kind');
  if (kind === 'Node') return { kind: 'static-pod', container, isMirror: true };
  const isFromApi = uid !== undefined && textAt(object, 'status', 'phase') !== undefined;
  if (kind === undefined && !isFromApi && mounts.every(({ claim }) => claim === undefined)) {
    return { kind: 'static-pod', container };
  }
  const owner = ownerText(kind, textAt(reference, 'name'));
  return { kind: 'pod', name, namespace, container, owner };
}

function ownerText(kind: string | undefined, name: string | undefined): string | undefined {
  return kind && name && `${kind.toLowerCase()}/${name}`;
}
