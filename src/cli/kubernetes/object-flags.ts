import { valueFlag } from '../../base/flags/declaration.js';

/*
 * The flags that select Kubernetes objects. `selection-flags.ts` interprets them. This file has
 * only their declarations, so that a plain `get` starts without loading the code for selections.
 */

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

/** The flags that select objects by their values, and not by their keys. */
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

/** All selection flags, for the commands that read the values of objects anyway. */
export const OBJECT_FLAGS = { ...SELECTION_FLAGS, ...CONTENT_FLAGS };
