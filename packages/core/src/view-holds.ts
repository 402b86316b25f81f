/**
 * A client holds a snapshot for a short time by asking its view for a record with the lease "held".
 * A deletion returns only when all holds have ended (docs/internals/snapshots.md).
 */

/** For the client, from its question on. */
export const viewHoldMs: number = 1_000;
/** Servers wait longer: a kernel counts the time of a name from when its caller runs again. */
export const viewHoldMarginMs: number = 500;
/** From this version of the rules on, all servers wait. */
export const rulesWithViewHolds: number = 10;
