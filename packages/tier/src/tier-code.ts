/** What a server loads only when it has a tier. */
export { openBucket } from "./open-bucket.ts";
export { TierLead } from "./tier-lead.ts";
export { TierNode } from "./tier-node.ts";
