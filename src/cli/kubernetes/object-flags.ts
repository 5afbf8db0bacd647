import { valueFlag } from '../../base/flags/declaration.js';

/* Only declarations, so that `get` loads nothing else for flags that are not given. */

const NOT_EMPTY = { mayBeEmpty: false };

/** The flags that select Kubernetes objects. */
export const SELECTION_FLAGS = {
  namespace: valueFlag('strings', '', 'only these Kubernetes namespaces and their objects', {
    ...NOT_EMPTY,
    short: 'n',
  }),
  kind: valueFlag(
    'strings',
    '',
    'only Kubernetes objects of these kinds, spelled as for kubectl',
    NOT_EMPTY,
  ),
  name: valueFlag('strings', '', 'only Kubernetes objects with these names', NOT_EMPTY),
  'registry-prefix': valueFlag(
    'string',
    '',
    "the API server's --etcd-prefix (default: /registry, or the one that has namespaces)",
    NOT_EMPTY,
  ),
};

const CONTENT_FLAGS = {
  selector: valueFlag(
    'string',
    '',
    'only Kubernetes objects with these labels, spelled as for kubectl: app=web,tier!=cache',
    { ...NOT_EMPTY, short: 'l' },
  ),
  release: valueFlag(
    'strings',
    '',
    'only the objects and records of these Helm releases; --namespace then names where they are installed',
    NOT_EMPTY,
  ),
};

/** For the commands that read the values of objects, and so can select by them too. */
export const OBJECT_FLAGS = { ...SELECTION_FLAGS, ...CONTENT_FLAGS };
