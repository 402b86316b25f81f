/** Limits of requests and connections. docs/operating/limits.md lists them. */

/** One PUT, part or form holds at most this, as at AWS. */
export const bodyBytesMax: number = 5 * 2 ** 30;
/** The list of 10,000 parts with their checksums fits. */
export const xmlBytesMax: number = 4 * 2 ** 20;
/** Such a list has at most four elements for each part. */
export const xmlTagsMax = 100_000;
export const xmlDepthMax = 16;
export const keyBytesMax = 1024;
/** The request line and all headers. A key of 1,024 bytes takes three times as many in a URL. */
export const headerBytesMax: number = 32 * 1024;
export const headerCountMax = 256;
/** The fields of a form before its file. */
export const formFieldBytesMax: number = 64 * 1024;
/** Small bodies of all requests together, while they are in memory. */
export const heldBytesMax: number = 128 * 2 ** 20;
export const senderHeldBytesMax: number = heldBytesMax / 4;
export const connectionsMax = 2048;
/** Requests that wait on one connection for the answer to an earlier one. */
export const pipelinedMax = 16;
/** What a connection buffers in each direction before the sender has to wait. */
export const bufferedBytesMax: number = 256 * 1024;

export const headersWaitMs = 20_000;
/** Longer than clients keep idle connections, so that they close first and lose no request. */
export const idleConnectionMs = 120_000;
/** While the server waits this long for a body, the client must send `progressBytesMin`. */
export const bodyWaitMs = 30_000;
export const progressBytesMin: number = 16 * 1024;
/** For the client to take what is buffered of a response. */
export const responseWaitMs = 60_000;
/** Many clients read a refusal only after they have sent the whole body. */
export const discardWaitMs = 10_000;
/** A slow answer shows life this often. Clients wait 30 s or more for the next byte. */
export const keepAliveMs = 20_000;
/** Then the gateway falls silent, so that a client does not wait for ever for a lost cluster. */
export const keepAliveMsMax: number = 30 * 60_000;

export const clockSkewMsMax: number = 15 * 60_000;
export const presignedSecondsMax: number = 7 * 86_400;
