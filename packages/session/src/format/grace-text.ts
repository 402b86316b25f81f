/**
 * With this text and AGAIN, a coordinator refuses new clients in the grace period of earlier ones.
 * Clients know the refusal by it, so it stays the same in all releases.
 */
export const graceText = "a client from before the restart may still come back to its mount; it keeps its session for a few seconds";
