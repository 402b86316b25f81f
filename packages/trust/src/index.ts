/** @cfs/trust: who belongs to a cluster, how it proves that, and what it may do. */
export { accessByStream, leastRoleFor, mayCall } from "./access.ts";
export type { Access } from "./access.ts";
export { accessKeyPattern, newAccessKey, openAccessKey, sealingKeyOf } from "./access-key-seal.ts";
export { auditLine, auditStart, firstDifference, verifyAudit } from "./audit-chain.ts";
export type { AuditFact, AuditPlace } from "./audit-chain.ts";
export { createAuthority, createRequest, fingerprintOf, issueCertificate, nodeHostName } from "./certificates.ts";
export type { KeyedCertificate, Validity } from "./certificates.ts";
export { withAddresses } from "./client-credentials.ts";
export type { ClientCredentials } from "./client-credentials.ts";
export { belongToCluster, holdFileSystem, secretsName } from "./cluster-drives.ts";
export { CredentialStore, isLoopback, noCertificateFor, serviceHome } from "./credential-store.ts";
export { grantKinds, grantNames, isGrant, parseIdentityUri, roles } from "./identity.ts";
export type { Grant, NamedIdentity, PeerIdentity, Role } from "./identity.ts";
export { formatToken, newSecret, parseToken, secretHash } from "./join-token.ts";
export type { JoinToken } from "./join-token.ts";
export { expired, judgeCertificate } from "./judge.ts";
export type { JudgedPeer, JudgeOptions } from "./judge.ts";
export { lineageOf, lineageText, mapEpochAfterRepair, missesRepair, parseLineage } from "./lineage.ts";
export type { Lineage } from "./lineage.ts";
export { lifetimes } from "./lifetimes.ts";
export { decodeNodeSecrets, encodeNodeSecrets, parseSealedKey } from "./node-secrets.ts";
export type { NodeSecrets } from "./node-secrets.ts";
export { openKey, sealKey } from "./sealed-key.ts";
export type { SealedKey } from "./sealed-key.ts";
export { keyringLabel } from "./keyring.ts";
export type { Keyring, KeyringEntry } from "./keyring.ts";
export { isGoodVoucher, makeVoucher } from "./voucher.ts";
export { claimedIssuer, identityTokenCharsMax, shownClaim, tokenFaults, TokenRefusal, verifyIdentityToken } from "./identity-token.ts";
export { checkedIssuer, keysUrlOf, subjectProblem } from "./issuer-settings.ts";
export { checkedProvider, checkKeyRule, loadOpenId, providerUrlOf } from "./login-settings.ts";
export type { OpenId } from "./login-settings.ts";
export { bestMapping, claimsIn, groupsOf, hasTooManyGroups, personHash, personName, personOf, whyNoGroups } from "./person.ts";
export type { Claims } from "./person.ts";
export { parseKeySet } from "./key-set.ts";
export type { KeySet } from "./key-set.ts";
export { isBelow, isManageGrant, managedPathOf, notManaged } from "./managed-path.ts";
export { principalProblem } from "./principal-name.ts";
export { kerberosService, ticketBinding } from "./ticket-binding.ts";
export {
  administeredTenantOf,
  callingGrants,
  callingTenant,
  limitedRoleOf,
  needsRole,
  clusterRoleOf,
  clusterRoles,
  hasClusterRole,
  isTenantAdminGrant,
  tenantAdminGrant,
} from "./role-grants.ts";
export type { Caller, ClusterRole, ScopedRole } from "./role-grants.ts";
export { enrolledUntil, isDue, isFromFuture, isSuperseded, validityOf } from "./validity.ts";
