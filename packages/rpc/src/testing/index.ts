/** For tests only: certificates, a clock, and parts of gRPC that no program needs. */
export { errorOfTrailers, trailersOf } from "../grpc-status.ts";
export { machineClock } from "./clock.ts";
export { SecureParts } from "./secure-parts.ts";
