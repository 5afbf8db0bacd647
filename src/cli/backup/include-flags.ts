import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { LOCATIONS } from '../sources/source-flags.js';

/** Flags of the commands that store files of the node with a backup. */
export const INCLUDE_FLAGS = {
  include: valueFlag(
    LOCATIONS,
    '',
    'also store this file or directory, up to 32 MiB in total; needs encryption; can be repeated',
    { mayBeEmpty: false },
  ),
  'include-control-plane': boolFlag(
    'also store the files that the static pods and services of the control plane read, on the node of --kubeadm or --static-pod; needs encryption',
  ),
};
