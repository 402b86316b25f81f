/** The limits that several parts of the NFS gateway share. */

/** Of one READ or WRITE. Linux uses no more. */
export const transferBytesMax: number = 1 << 20;
/** A transfer with its headers. */
export const recordBytesMax: number = transferBytesMax + 8192;
/** Of one page of a listing. Other clients wait while the gateway fills it. */
export const listingBytesMax: number = 64 << 10;
export const nameBytesMax = 255;
export const fileBytesMax: number = Number.MAX_SAFE_INTEGER;
export const linkCountMax = 0x7fff_ffff;
/** Of the value of an extended attribute, and of all names together, as in Linux. */
export const xattrBytesMax: number = 64 << 10;
