/** Access to a local directory, for programs that need no journal and no state store. */
export { ByteBudget } from "../segment/byte-budget.ts";
export { lockDrive } from "./drive-lock.ts";
export { RingIo } from "./ring-io.ts";
