/** Looks up functions of the C library by their C declaration. */
export interface CLibrary {
  func(definition: string): (...values: unknown[]) => number;
}

/** The part of koffi's interface that is used here. */
interface Koffi {
  load(path: null): CLibrary;
  errno(): number;
}

/** The C library, and the error number of the last failed call. */
export interface CCalls {
  readonly library: CLibrary;
  readonly errno: () => number;
}

/**
 * Loads the C library. Returns undefined on systems other than Linux, or if the optional package
 * koffi is not installed or cannot be loaded.
 */
export async function loadCLibrary(): Promise<CCalls | undefined> {
  if (process.platform !== 'linux') return undefined;
  // Putting the package name in a variable keeps TypeScript from requiring the package's types.
  const optionalPackage = 'koffi';
  let koffi: Koffi;
  try {
    ({ default: koffi } = await import(optionalPackage));
  } catch {
    return undefined;
  }
  return { library: koffi.load(null), errno: () => koffi.errno() };
}
