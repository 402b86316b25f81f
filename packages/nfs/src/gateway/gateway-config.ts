/**
 * What an NFS gateway serves, after the command line or the file was checked. Paths are absolute.
 */
import type { CacheOptions } from "@cfs/client";
import type { ServerAddress } from "@cfs/rpc";
import type { Flavor } from "../kerberos/flavors.ts";
import type { KerberosConfig } from "../kerberos/kerberos-config.ts";
import type { StoreSettings } from "../module/store-api.ts";

export type StoreConfig =
  | { readonly type: "memory"; readonly sizeBytes: number }
  | { readonly type: "disk"; readonly path: string }
  | {
      readonly type: "s3";
      readonly url: string;
      readonly endpoint?: string | undefined;
      readonly region?: string | undefined;
      readonly profile?: string | undefined;
    }
  | ({ readonly type: "module"; readonly path: string } & StoreSettings)
  | { readonly type: "cluster"; readonly server: ServerAddress };

export interface ShareConfig {
  /** The path that clients mount. */
  readonly name: string;
  readonly source: { readonly directory: string } | StoredSource;
  readonly isReadOnly: boolean;
  readonly squash: "none" | "root" | "all";
  /** Null means the owner of the share's top directory, or nobody if that is root. */
  readonly anonymousUid: number | null;
  readonly anonymousGid: number | null;
  readonly allow: readonly string[];
  readonly needsPrivilegedPort: boolean;
  /** The weakest flavour that it takes. Default: sys. */
  readonly sec?: Flavor | undefined;
  /** Every level but "memory" is what the stores give anyway. */
  readonly durability: "memory" | "local" | "replicated";
}

export interface StoredSource {
  /** Names of stores. */
  readonly metadata: string;
  readonly content: string;
  /** A directory if one cluster is both stores. Otherwise it names a tree of the metadata store. */
  readonly path: string;
  /** What the top directory of a new tree begins with. */
  readonly top?: { readonly mode: number; readonly uid: number; readonly gid: number } | undefined;
}

export interface PeersConfig {
  /** The cluster in which the gateways find each other. */
  readonly store: string;
  /** The names of the shares that are directories of this cluster. */
  readonly shares: readonly string[];
  /** Where clients reach this gateway. A host of null means all its addresses. */
  readonly pnfs: { readonly host: string | null; readonly port: number } | null;
  readonly service: string | null;
}

export interface GatewayConfig {
  /** Null means all addresses. */
  readonly host: string | null;
  readonly port: number;
  readonly usesPortmapper: boolean;
  readonly metrics: { readonly host: string; readonly port: number } | null;
  readonly stateDirectory: string;
  /** All stores of the type cluster share it. */
  readonly cache?: CacheOptions | undefined;
  /** Users of this machine beside root and that of the gateway, by name or number. */
  readonly allowedUsers: readonly string[];
  readonly connectionsMax: number;
  readonly stopTimeoutMs: number;
  readonly leaseSeconds: number;
  readonly kerberos?: KerberosConfig | undefined;
  /** Null for a gateway that neither has pNFS nor is part of a service. */
  readonly peers: PeersConfig | null;
  readonly stores: ReadonlyMap<string, StoreConfig>;
  readonly shares: readonly ShareConfig[];
}
