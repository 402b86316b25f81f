/** The rules of AWS for the name of a new bucket, which make it usable in a host name. */
export function isNewBucketName(name: string): boolean {
  return /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(name) && !/\.\.|\.-|-\./.test(name) && !/^\d+(?:\.\d+){3}$/.test(name);
}
