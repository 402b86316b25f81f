/**
 * Histories of concurrent operations and the question whether one order explains them; for tests of
 * any package.
 */
export { fitsCallOrder } from "./call-order.ts";
export { checkLinearizable } from "./checker.ts";
export type { Model, Verdict } from "./checker.ts";
export { History } from "./history.ts";
export type { Operation } from "./history.ts";
export { registerModel, withoutUnseen } from "./register-model.ts";
export type { RegisterInput, RegisterOutput } from "./register-model.ts";
