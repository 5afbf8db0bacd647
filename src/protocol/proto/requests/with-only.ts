/**
 * The type of a request if it has no other fields than the listed ones, and otherwise `never`. When
 * a message gets a new field, the code that takes this type stops compiling until the field is
 * handled and listed.
 */
export type WithOnly<Request, Fields extends keyof Request> = [keyof Request] extends [Fields]
  ? Request
  : never;
