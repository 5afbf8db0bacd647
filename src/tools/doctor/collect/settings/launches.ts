/** Recognizes the kind of a file of settings by its content, and passes it to its reader. */

import { withNewlines } from '../../../../base/go-yaml/document.js';
import { goRefusalOf } from '../../../../base/go-yaml/refusal.js';
import { parseJson } from '../../../../base/plain-value.js';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { ToolError } from '../../../../base/tool-error.js';
import { launchesOfCompose } from './compose.js';
import { launchesOfInspection } from './docker-inspect.js';
import type { Launch } from './launch.js';
import { documentsIn } from './located-yaml.js';
import { launchesOfPods } from './manifest.js';
import { wrapperGap } from './server-command.js';
import { launchOfUnit } from './service.js';
import { installedUnit, unitFilesOf } from './unit-files.js';
import { shellVariables } from './variable-files.js';

/** Each member's files and ports are examined, and no cluster has this many. */
const MAX_MEMBERS = 32;
const CONTAINER_KEY = /^(?![ \t]*#).*\b(containers|services|Config)["']?[ \t]*:/m;
/** Recognizes etcd's configuration file, in YAML or JSON, by keys of which it has at least one. */
export const CONFIGURATION_KEY =
  /^[ \t{]*["']?(data-dir|listen-(client|peer)-urls|initial-cluster|advertise-client-urls)["']?\s*:|"data-dir"\s*:/im;
/** The configuration of k3s and RKE2 also has a `data-dir`, which is not etcd's. */
const RANCHER_KEY =
  /^(token|server|cluster-init|tls-san|etcd-[a-z-]+|node-[a-z-]+|write-kubeconfig\S*):/m;

/**
 * Returns how a file starts members; none if it is not about etcd.
 * @param text undefined if there is no such file. `file` may then be the name of a unit.
 * @throws ToolError, ErrnoException
 */
export async function launchesIn(
  fs: Fs,
  file: string,
  text: string | undefined,
): Promise<Launch[]> {
  if (text === undefined || /^[ \t]*\[Service\]/m.test(text)) {
    const unit = await (text === undefined ? installedUnit(fs, file) : unitFilesOf(fs, file, text));
    if (unit === undefined) throw new ToolError('invalid-argument', `${file}: no such file`);
    const launch = await launchOfUnit(fs, unit);
    return launch === undefined ? [] : [launch];
  }
  if (CONTAINER_KEY.test(text)) return launchesOfContainers(fs, file, text);
  const bare = { program: 'etcd', words: [], variables: [] } as const;
  if (RANCHER_KEY.test(text) && !/^(listen|initial)-/m.test(text)) return [];
  if (CONFIGURATION_KEY.test(text)) return [{ ...bare, form: 'configuration' }];
  const variables = shellVariables(file, text);
  if (!variables.some(({ name }) => name.startsWith('ETCD_'))) return [];
  const gaps = text.startsWith('#!') ? [wrapperGap(`the script ${file}`)] : [];
  return [{ ...bare, form: 'variables', variables, gaps }];
}

async function launchesOfContainers(fs: Fs, file: string, text: string): Promise<Launch[]> {
  let launches: Launch[] = [];
  for (const document of documentsIn(file, text)) {
    launches = launches.concat(
      await launchesOfPods(document),
      await launchesOfInspection(document),
      await launchesOfCompose(fs, document, text),
    );
    if (launches.length > MAX_MEMBERS) {
      throw new ToolError('invalid-input', `${file} has more than ${MAX_MEMBERS} members`);
    }
    // The kubelet ignores whatever follows a static pod.
    if (launches[0]?.platform?.kind === 'static-pod')
      return launches.map((launch) => withSlipOfManifest(launch, file, text));
  }
  return launches;
}

/** Adds a line that is valid YAML, but not for the kubelet. */
function withSlipOfManifest(launch: Launch, file: string, text: string): Launch {
  const slip = parseJson(text) === undefined ? goRefusalOf(withNewlines(text)) : undefined;
  if (slip === undefined) return launch;
  const misreading = {
    file,
    line: slip.line,
    problem: `the kubelet cannot read the manifest, because ${slip.reason}`,
    remedy: 'correct the line',
  };
  return { ...launch, misreadings: [misreading, ...(launch.misreadings ?? [])] };
}
