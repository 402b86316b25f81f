/** Two clusters that replicate a directory. */
export { messageBytesMax } from "./replica/ports.ts";
export type {
  IdPairs,
  ReplicaPorts,
  ReplicaSettings,
  ReplicaStatus,
  Role,
  SiteCluster,
  SiteConflict,
  SiteReplica,
  SiteSnapshots,
  Verification,
} from "./replica/ports.ts";
export { Replica } from "./replica/replica.ts";
export { standardRules } from "./replica/rules.ts";
export type { ReplicaRules } from "./replica/rules.ts";
