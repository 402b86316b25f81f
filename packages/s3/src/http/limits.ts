/** Limits of requests and connections. docs/operating/limits.md lists them. */

/** One PUT, part or form holds at most this, as at AWS. */
export const bodyBytesMax: number = 5 * 2 ** 30;
/** The list of 10,000 parts with their checksums fits. */
export const xmlBytesMax: number = 4 * 2 ** 20;
/** Such a list has at most four elements for each part. */
export const xmlTagsMax = 100_000;
export const xmlDepthMax = 16;
export const keyBytesMax = 1024;
