/**
 * Adds an element to a list and returns the list. Use it instead of `push`, which would reserve
 * space for 17 elements, although most lists in requests have only one element.
 */
export function appended<T>(list: T[], element: T): T[] {
  if (list.length === 0) return [element];
  list.push(element);
  return list;
}
