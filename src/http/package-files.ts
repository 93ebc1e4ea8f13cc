// The files of this package that nodes serve or start. An app that was bundled into one file has only the code.

/** Undefined if the app was bundled as CommonJS, which has no `import.meta.url`. */
const address: string | undefined = import.meta.url;

/** This module is in dist/src/http, or in one of the chunks that scripts/bundle.mjs writes. */
export const IS_BUNDLED: boolean = !/\/dist\/(?:src\/http\/package-files|lib\/chunks\/[^/]+)\.js$/.test(address ?? '');

/** The folder of the package. */
export const PACKAGE: URL = new URL('../../../', address ?? 'file:///');

/** The folder with the compiled code, in which files that are started have the same names as in src. */
export const CODE: URL = new URL('../', address ?? 'file:///');
