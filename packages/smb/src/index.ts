/** The SMB gateway: the Samba of this machine on a mount of its own. */
export { disconnectClient, listClients } from "./clients.ts";
export { runningGateways } from "./places.ts";
export { parseShareName } from "./samba-config.ts";
export { startSmbGateway } from "./smb-gateway.ts";
export type { SmbConfig, SmbGateway } from "./smb-gateway.ts";
export { SmbUsers } from "./users.ts";
