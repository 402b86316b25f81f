/** What tests need to send calls that no ordinary client sends. */
export { openBody, sealBody, wordOf } from "../kerberos/protected-body.ts";
export { flavors } from "../kerberos/flavors.ts";
export type { Flavor } from "../kerberos/flavors.ts";
export { beginCall, programs } from "../rpc/message-format.ts";
export { RecordReader, sealRecord } from "../rpc/record-format.ts";
export { RpcClient } from "../rpc/rpc-client.ts";
export { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
export { statusNumbers } from "../status.ts";
