/** The state of a mount and of its cache. A server sorts and searches by what the browser shows. */
import type { Client, ClientCache, Volume } from "./generated/messages.ts";

export type MountState = "connected" | "by a detour" | "away" | "silent";

export function mountStateOf({ isConnected, isSuspended, detours }: Client): MountState {
  if (isSuspended) return "silent";
  if (!isConnected) return "away";
  return detours.length === 0 ? "connected" : "by a detour";
}

/** From 0 for none to 2. */
export function mountTroubleOf({ isConnected, isSuspended, detours }: Client): number {
  return isSuspended || !isConnected ? 2 : Math.min(1, detours.length);
}

/** From 0 for none to 2. */
export function cacheTroubleOf({ hasTrouble, damagedCount }: ClientCache): number {
  return hasTrouble ? 2 : Math.min(1, damagedCount);
}

export function hitPercentOf({ hitBytes, missBytes }: ClientCache): number {
  return Math.floor((100 * hitBytes) / Math.max(1, hitBytes + missBytes));
}

/** In the words of `cfs volume list`. Programs read "ready" in the message for the last two. */
export function volumeStateOf({ state, openOn, writer }: Pick<Volume, "state" | "openOn" | "writer">): string {
  if (state !== "ready") return state;
  return openOn.length > 0 || writer !== "" ? "in-use" : "available";
}
