/** The Network Block Device protocol, on volumes. */
export type { NbdSecurity } from "./connection.ts";
export { FlushClient } from "./flush-client.ts";
export { NbdServer } from "./nbd-server.ts";
