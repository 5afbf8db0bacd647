/**
 * The doctor's rule for a Kubernetes namespace that stays in the state Terminating. The usual cause
 * is an object with a finalizer whose controller no longer runs.
 */

import { counted, nounFor } from '../../../base/counted.js';
import { listText } from '../../../base/list-text.js';
import { commandLine } from '../advice.js';
import type { HeldObject, TerminatingNamespace } from '../facts.js';
import type { Rule, Step, Verdict } from '../verdict.js';

/**
 * How long an ordinary deletion may take. It waits for pods, which get 30 seconds to stop, and for
 * the finalizers of Kubernetes itself.
 */
const USUAL_MILLIS = 120_000;
const KUBERNETES_FINALIZER =
  /^(kubernetes$|foregroundDeletion$|orphan$|([^/]+\.)?(kubernetes|k8s)\.io\/)/;
/** How long any other finalizer may stay. A controller that runs removes its finalizer promptly. */
const CONTROLLER_MILLIS = 5_000;
const SHOWN_OBJECTS = 5;

/** Reports Kubernetes namespaces whose deletion does not end. */
export const stuckNamespaces: Rule = ({ terminating = [], atMillis }) =>
  terminating.flatMap((namespace): Verdict[] => {
    const { name, since, held, objects, conditions } = namespace;
    const finalizers = [...held.flatMap((each) => each.finalizers), ...namespace.finalizers];
    const isForeign = finalizers.some((finalizer) => !KUBERNETES_FINALIZER.test(finalizer));
    if (atMillis - Date.parse(since) < (isForeign ? CONTROLLER_MILLIS : USUAL_MILLIS)) return [];
    // Every namespace has the finalizer `kubernetes`, which only waits for its objects to be gone.
    const named = [...new Set(finalizers)].filter((finalizer) => finalizer !== 'kubernetes');
    const cause =
      named.length === 0
        ? ''
        : `, held by the ${nounFor(named.length, 'finalizer')} ${listText(named)}`;
    const shown = held.slice(0, SHOWN_OBJECTS);
    return [
      {
        id: 'namespace-terminating',
        title: `The namespace ${name} is still terminating${cause}`,
        evidence: [
          `its deletion began at ${since}; objects that are left: ${objects}`,
          ...shown.map(
            (each) => `${each.resource} ${each.name} waits for ${each.finalizers.join(', ')}`,
          ),
          ...(held.length > shown.length
            ? [`${counted(held.length - shown.length, 'more has', 'more have')} finalizers`]
            : []),
          ...conditions.map((message) => `Kubernetes says: ${message}`),
        ],
        next: stepsFor(namespace, shown),
      },
    ];
  });

function stepsFor({ name, finalizers }: TerminatingNamespace, held: readonly HeldObject[]): Step[] {
  const own = finalizers.filter((finalizer) => finalizer !== 'kubernetes');
  if (held.length === 0 && own.length === 0) {
    const text =
      'Check that kube-controller-manager is running, and that every API service is available';
    return [{ text, command: 'kubectl get apiservices' }];
  }
  const unless = 'If it is gone for good, and nothing is left for it to clean up, release';
  return [
    { text: 'Start or repair the controller that owns the finalizer' },
    ...held.map((object) => ({
      text: `${unless} ${object.resource} ${object.name}`,
      command: commandLine([
        ...[
          'kubectl',
          'patch',
          object.resource,
          object.name,
          `--namespace=${name}`,
          '--type=merge',
        ],
        '--patch={"metadata":{"finalizers":null}}',
      ]),
    })),
    ...own.map((finalizer) => ({
      text: `${unless} the namespace: remove ${finalizer} from spec.finalizers through the subresource "finalize"`,
    })),
  ];
}
