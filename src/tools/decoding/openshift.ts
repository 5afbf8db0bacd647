/*
 * OpenShift has further API servers, which keep their objects below `/openshift.io/`. Those objects
 * are in the namespaces of `/kubernetes.io/`, and own objects there. So both prefixes make one
 * registry, in which the directory of `/openshift.io/routes/` is called `openshift.io/routes`.
 */

export const KUBERNETES_PART = 'kubernetes.io/';
export const OPENSHIFT_PART = 'openshift.io/';

/** Its group without `.openshift.io`, its kind, and its short name. */
const KINDS: Readonly<Record<string, readonly [group: string, kind: string, short?: string]>> = {
  brokertemplateinstances: ['template', 'BrokerTemplateInstance'],
  buildconfigs: ['build', 'BuildConfig', 'bc'],
  builds: ['build', 'Build'],
  deploymentconfigs: ['apps', 'DeploymentConfig', 'dc'],
  groups: ['user', 'Group'],
  images: ['image', 'Image'],
  imagestreams: ['image', 'ImageStream', 'is'],
  'oauth/accesstokens': ['oauth', 'OAuthAccessToken'],
  'oauth/authorizetokens': ['oauth', 'OAuthAuthorizeToken'],
  'oauth/clientauthorizations': ['oauth', 'OAuthClientAuthorization'],
  'oauth/clients': ['oauth', 'OAuthClient'],
  rangeallocations: ['security', 'RangeAllocation'],
  routes: ['route', 'Route'],
  templateinstances: ['template', 'TemplateInstance'],
  templates: ['template', 'Template'],
  useridentities: ['user', 'Identity'],
  users: ['user', 'User'],
};

export const OPENSHIFT_RESOURCES = Object.entries(KINDS).map(
  ([directory, [group, kind, short]]) => ({
    plural: `${kind.toLowerCase().replace(/y$/, 'ie')}s`,
    group: `${group}.openshift.io`,
    kind,
    aliases: [kind.toLowerCase(), ...(short === undefined ? [] : [short])],
    directory: OPENSHIFT_PART + directory,
  }),
);

/** Returns what precedes both prefixes, usually `/`. Undefined if a registry is not OpenShift's. */
export function openShiftRoot(prefix: string): string | undefined {
  return prefix.endsWith(`/${KUBERNETES_PART}`)
    ? prefix.slice(0, -KUBERNETES_PART.length)
    : undefined;
}
