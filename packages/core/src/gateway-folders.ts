/** The folders at the top of a file system in which gateways keep their own state. */
export const gatewayFolders = { volumes: ".volumes", nfsStores: ".nfs-stores", nfsGateways: ".nfs-gateways" } as const;
