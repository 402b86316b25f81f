/** What tests need to send calls that no ordinary client sends. */
export { beginCall, programs } from "../rpc/message-format.ts";
export { sealRecord } from "../rpc/record-format.ts";
export { RpcClient } from "../rpc/rpc-client.ts";
export { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
export { statusNumbers } from "../status.ts";
