/** The SMB gateway: the Samba of this machine on a mount of its own. */
export { disconnectClient, listClients } from "./clients.ts";
export { runningGateways } from "./places.ts";
export { parseShareName } from "./samba-config.ts";
export { startSmbGateway } from "./smb-gateway.ts";
export type { SmbConfig, SmbGateway } from "./smb-gateway.ts";
export { SmbUsers } from "./users.ts";
export { keytabPath, mustBeMember } from "./domain/domain-state.ts";
export { checkDomain } from "./domain/domain-status.ts";
export { checkedPassword, parseAdministrator, parseComputer, parseDomainIds, parseRealm, parseUnit } from "./domain/domain-values.ts";
export { joinDomain, leaveDomain, memberHost } from "./domain/join.ts";
export { rotatePassword } from "./domain/machine-password.ts";
export { startNameService } from "./domain/name-service.ts";
export type { Login } from "./domain/net-ads.ts";
export { localIdWarnings } from "./domain/machine-checks.ts";
