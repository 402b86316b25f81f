/**
 * Membership of a cluster by SWIM with Lifeguard: a pure core, and an agent that drives it on a
 * clock and a packet network.
 */
export { SwimAgent } from "./agent.ts";
export type { Membership } from "./membership.ts";
export { nodeAead } from "./node-aead.ts";
export { nodeHash } from "./node-hash.ts";
export type { PacketNetwork } from "./packet-network.ts";
export type { SwimEvent } from "./swim/events.ts";
export { noMetadata } from "./swim/member.ts";
export type { Claim, Member, MemberState, Metadata } from "./swim/member.ts";
export { defaultOptions, limits } from "./swim/options.ts";
export { KeyRing } from "./swim/packet-cipher.ts";
export type { GossipKey } from "./swim/packet-cipher.ts";
export { standardRules } from "./swim/rules.ts";
export type { SwimRules } from "./swim/rules.ts";
export { packetVersion } from "./swim/packet-format.ts";
