/** The keys of the configuration file. The checks and the JSON schema both come from here. */
import type { StoreConfig } from "@cfs/nfs/gateway";
import { parseTraceEndpoint, parseTraceLimit, parseTraceRatio } from "@cfs/traces";
import { z } from "zod";
import { parseCacheSize } from "../input/cache-flags.ts";
import { keys, listOf, parsed, yesOrNo } from "../input/config-file.ts";
import { parseDuration, parseOwnerId, parseServers, parseSize } from "../input/parse.ts";
import {
  durabilityLevels,
  parseAdvertised,
  parseConnectionsMax,
  parseFlavor,
  parseListen,
  parseMetrics,
  parseNetwork,
  parseServiceName,
  parseSharePath,
  parseStopTimeout,
  parseUser,
  squashModes,
} from "./values.ts";
import type { Listen } from "./values.ts";

export type StoreEntry =
  | { readonly type: "memory"; readonly size: number }
  | Omit<Extract<StoreConfig, { readonly type: "module" }>, "directory">
  | Exclude<StoreConfig, { readonly type: "memory" | "module" }>;

export interface ShareEntry {
  readonly name: string;
  readonly directory?: string | undefined;
  readonly metadata?: string | undefined;
  readonly content?: string | undefined;
  readonly path?: string | undefined;
  readonly "read-only": boolean;
  readonly squash: (typeof squashModes)[number];
  readonly "anonymous-uid"?: number | undefined;
  readonly "anonymous-gid"?: number | undefined;
  readonly allow?: string[] | undefined;
  readonly "privileged-ports": boolean;
  readonly sec?: ReturnType<typeof parseFlavor> | undefined;
  readonly durability?: (typeof durabilityLevels)[number] | undefined;
}

export interface ConfigFile {
  readonly listen?: Listen | undefined;
  readonly portmapper?: boolean | undefined;
  readonly metrics?: ReturnType<typeof parseMetrics> | undefined;
  readonly state?: string | undefined;
  readonly "cache-dir"?: string | undefined;
  readonly "cache-size"?: number | undefined;
  readonly pnfs?: boolean | undefined;
  readonly advertise?: ReturnType<typeof parseAdvertised> | undefined;
  readonly service?: string | undefined;
  readonly "allow-users"?: string[] | undefined;
  readonly "max-connections": number;
  readonly "stop-timeout": number;
  readonly "trace-endpoint"?: string | undefined;
  readonly "trace-ratio"?: number | undefined;
  readonly "trace-limit"?: number | undefined;
  readonly lease: number;
  readonly keytab?: string | undefined;
  readonly principals?: Readonly<Record<string, string>> | undefined;
  readonly stores: Readonly<Record<string, StoreEntry>>;
  readonly shares: readonly ShareEntry[];
}

/** read-config.ts reads it, because it knows the directory of the file. */
const uncheckedPath = (text: string): string => text;

const id = parsed(parseOwnerId).optional();

/** One of these words, in any case. The JSON schema lists them. */
function choice<const Words extends readonly string[]>(words: Words): z.ZodType<Words[number]> {
  return z.preprocess((value) => (typeof value === "string" ? value.trim().toLowerCase() : value), z.enum(words));
}

const store = z.discriminatedUnion(
  "type",
  [
    keys({
      type: z.literal("memory"),
      size: parsed(parseSize)
        .refine((bytes) => bytes >= 4096, "expected a size with its unit, such as 2G")
        .prefault("1G")
        .describe("The limit for all shares of this store."),
    }),
    keys({ type: z.literal("disk"), path: parsed(uncheckedPath).describe("An empty directory, for data in the format of cfs.") }),
    keys({
      type: z.literal("s3"),
      url: z
        .string()
        .overwrite((url) => url.replace(/^S3:/, "s3:"))
        .regex(/^s3:\/\/[\w.-]+(\/.*)?$/, "expected s3://BUCKET/PREFIX"),
      region: z
        .string()
        .regex(/^[\w-]{1,63}$/, "expected a region, such as eu-west-1")
        .optional(),
      profile: z.string().min(1).max(200).optional().describe("The profile in ~/.aws that has the keys."),
      endpoint: z
        .url({ protocol: /^https?$/ })
        .optional()
        .describe("Another server than AWS."),
    }),
    keys({
      type: z.literal("cluster"),
      server: parsed(parseServers).prefault("127.0.0.1:9400").describe("HOST:PORT, or several with commas."),
    }),
    keys({
      type: z.literal("module"),
      path: parsed(uncheckedPath).describe("A JavaScript or TypeScript file whose default export opens a store of your own."),
      options: z.record(z.string(), z.unknown(), "expected keys with values").default({}).describe("The module gets them as they are."),
    }),
  ],
  "expected a store with the type memory, disk, s3, cluster or module",
);

const share = keys({
  name: parsed(parseSharePath).describe("The path that clients mount."),
  directory: parsed(uncheckedPath).optional().describe("An ordinary directory, with the files that are in it."),
  metadata: z.string().optional().describe("The store for names and attributes."),
  content: z.string().optional().describe("The store for file data. Default: the same store."),
  path: parsed(parseSharePath)
    .optional()
    .describe("A directory of a cluster that is both stores (default /), or else a tree (default: the name)."),
  "read-only": yesOrNo.default(false),
  squash: choice(squashModes).prefault("root").describe("Which users of clients act as the anonymous user."),
  "anonymous-uid": id.describe("Default: the owner of the top directory, or 65534 if that is root."),
  "anonymous-gid": id.describe("Default: the group of the top directory, or 65534 if it belongs to root."),
  allow: listOf(parsed(parseNetwork))
    .refine((list) => list.length > 0, "expected a list such as [192.168.1.0/24]")
    .optional()
    .describe("Addresses, networks or '*'. Default: this machine."),
  "privileged-ports": yesOrNo.default(true).describe("Without Kerberos, other machines must call from ports below 1024."),
  sec: parsed(parseFlavor, "expected one flavour, the weakest that clients may use")
    .optional()
    .describe("The weakest flavour: sys, krb5, krb5i or krb5p. Default: krb5 with a keytab, else sys."),
  durability: choice(durabilityLevels).optional().describe("Default: the best level that the stores have."),
});

export const configSchema: z.ZodType<ConfigFile> = keys({
  listen: parsed(parseListen).optional().describe("HOST:PORT or PORT. Default: 2049."),
  portmapper: yesOrNo.optional().describe("Announce the port on port 111. Default: only for port 2049."),
  metrics: parsed(parseMetrics).optional().describe("HOST:PORT for Prometheus."),
  state: parsed(uncheckedPath).optional().describe("What the gateway keeps over a restart. Default: ~/.local/state/cfs/nfs."),
  "cache-dir": parsed(uncheckedPath).optional().describe("A directory on a local disk, for file data that was read from clusters."),
  "cache-size": parsed(parseCacheSize).optional().describe("The most that it holds, 16M to 100T. Default: 100G."),
  pnfs: yesOrNo.optional().describe("Clients read from all gateways of the cluster that have this."),
  advertise: parsed(parseAdvertised).optional().describe("HOST or HOST:PORT, where pNFS clients reach this gateway."),
  service: parsed(parseServiceName).optional().describe("Gateways with the same name take over from each other, with the locks."),
  "allow-users": listOf(parsed(String)).optional().describe("Users of this machine who may connect, beside root and that of the gateway."),
  "max-connections": parsed(parseConnectionsMax).prefault(16_384),
  "stop-timeout": parsed(parseStopTimeout).prefault("30s").describe("How long a stop waits for the stores."),
  "trace-endpoint": parsed(parseTraceEndpoint).optional().describe("The URL of an OpenTelemetry collector. Default: no traces."),
  "trace-ratio": parsed(parseTraceRatio).optional().describe("The share of calls that get a trace."),
  "trace-limit": parsed(parseTraceLimit).optional().describe("Spans in a second at most."),
  lease: parsed(parseDuration)
    .refine((ms) => ms >= 5000 && ms <= 3_600_000, "expected 5s to 1h")
    .prefault("60s")
    .describe("The lease of NFSv4, and the longest grace period."),
  keytab: parsed(uncheckedPath).optional().describe("A file with the key of nfs/HOST. With it, shares demand Kerberos."),
  principals: z
    .record(z.string(), parsed(parseUser), "expected users by their principals")
    .optional()
    .describe("The user, or UID:GID, of single principals."),
  stores: z.record(z.string(), store, "expected stores by their names").default({}),
  shares: z.array(share, "expected a list of shares").min(1, "expected at least one share"),
});

export function jsonSchema(): unknown {
  return z.toJSONSchema(configSchema, { io: "input" });
}
