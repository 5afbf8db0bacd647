import {
  isPlainList,
  isPlainObject,
  type PlainObject,
  type PlainValue,
} from '../../../base/plain-value.js';
import { listAt, objectAt, valueAt } from '../../decoding/object-fields.js';
import { withMembers } from './edit-object.js';

const KEEPS_UNKNOWN = 'x-kubernetes-preserve-unknown-fields';

/**
 * Converts a stored CustomResourceDefinition to API version v1. API servers store definitions as
 * v1beta1, but no longer accept that version in a request. In v1beta1, the schema, subresources and
 * columns that all versions of the resource share are at the top of the spec; v1 repeats them in
 * each version.
 */
export function definitionAsV1(definition: PlainObject): PlainObject {
  if (definition.apiVersion !== 'apiextensions.k8s.io/v1beta1') return definition;
  const spec = objectAt(definition, 'spec');
  const listed = listAt(spec, 'versions').filter(isPlainObject);
  const versions =
    listed.length > 0 ? listed : [{ name: spec.version ?? '', served: true, storage: true }];
  return withMembers(definition, {
    apiVersion: 'apiextensions.k8s.io/v1',
    spec: withMembers(spec, {
      versions: versions.map((version) => versionOf(version, spec)),
      conversion: conversionOf(spec.conversion),
      version: undefined,
      validation: undefined,
      subresources: undefined,
      additionalPrinterColumns: undefined,
      selectableFields: undefined,
      preserveUnknownFields: undefined,
    }),
  });
}

function versionOf(version: PlainObject, spec: PlainObject): PlainObject {
  const inherited = (name: string) => version[name] ?? spec[name];
  const schema = valueAt(version.schema ?? spec.validation, 'openAPIV3Schema');
  const columns = inherited('additionalPrinterColumns');
  const keepsUnknown = spec.preserveUnknownFields === true || !isPlainObject(schema);
  const root = isPlainObject(schema) ? schema : {};
  return withMembers(version, {
    schema: {
      openAPIV3Schema: keepsUnknown ? { type: 'object', ...root, [KEEPS_UNKNOWN]: true } : root,
    },
    subresources: inherited('subresources'),
    selectableFields: inherited('selectableFields'),
    additionalPrinterColumns: isPlainList(columns)
      ? columns
          .filter(isPlainObject)
          .map((column) => withMembers(column, { jsonPath: column.JSONPath, JSONPath: undefined }))
      : undefined,
  });
}

function conversionOf(conversion: PlainValue | undefined): PlainValue | undefined {
  if (!isPlainObject(conversion)) return undefined;
  const { strategy, webhookClientConfig: clientConfig, conversionReviewVersions } = conversion;
  const webhook = withMembers({}, { clientConfig, conversionReviewVersions });
  return withMembers({}, { strategy, webhook: clientConfig === undefined ? undefined : webhook });
}
