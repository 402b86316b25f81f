/** The driver for Kubernetes. */
export { startController } from "./controller/controller.ts";
export { serveCsi } from "./csi-server.ts";
export { driverName } from "./identity.ts";
export type * from "./generated/messages.ts";
export { methodsOf } from "./services.ts";
export type { ControllerService, IdentityService, NodeService } from "./services.ts";
