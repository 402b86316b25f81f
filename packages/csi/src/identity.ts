/** The Identity service, which is the same in the controller and on each node. */
import { ownVersion } from "@cfs/core";
import type { IdentityService } from "./services.ts";

export const driverName = "cfs.csi";

export function identityService(isHealthy: () => boolean): IdentityService {
  return {
    getPluginInfo: async () => ({ name: driverName, vendorVersion: ownVersion() }),
    getPluginCapabilities: async () => ({
      capabilities: [
        { service: { type: "CONTROLLER_SERVICE" }, volumeExpansion: null },
        { service: null, volumeExpansion: { type: "ONLINE" } },
      ],
    }),
    probe: async () => ({ ready: { value: isHealthy() } }),
  };
}
