/** Two clusters that replicate a directory. */
export { messageBytesMax } from "./replica/ports.ts";
export type { ReplicaPorts, ReplicaSettings, Role, SiteConflict, Verification } from "./replica/ports.ts";
export { Replica } from "./replica/replica.ts";
export { standardRules } from "./replica/rules.ts";
export type { ReplicaRules } from "./replica/rules.ts";
