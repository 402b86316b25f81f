/**
 * Translates a configuration file of DittoFS into the keys of cfs.
 *
 * Invariant: a key that limits access has its effect or is refused. Keys that only tune DittoFS
 * have no effect. Its two lists of stores may repeat a name, so each name gets a prefix.
 */
import { z } from "zod";
import { checked, type Complain, keys, yesOrNo } from "../input/config-file.ts";

const unused = z.unknown().optional();
const flag = yesOrNo.optional();
const unset = (cure: string): z.ZodType =>
  z
    .unknown()
    .refine((value) => !value || (Array.isArray(value) && value.length === 0), `cfs lacks this setting; ${cure}`)
    .optional();
const noKey = unset("use the AWS_ variables or ~/.aws");
const bucket = z.object({
  bucket: z.string(),
  key_prefix: z.string().default(""),
  endpoint: z.string().optional(),
  access_key_id: noKey,
  secret_access_key: noKey,
});

const store = z.discriminatedUnion(
  "type",
  [
    z.object({ type: z.literal("memory") }),
    z.object({ type: z.literal("badger"), badger: z.object({ db_path: z.string() }) }),
    z.object({ type: z.literal("filesystem"), filesystem: z.object({ path: z.string() }) }),
    z.object({ type: z.literal("s3"), s3: bucket }),
  ],
  "expected a store with the type memory, badger, filesystem or s3",
);
const section = keys({ global: unused, stores: z.record(z.string(), store) });

const share = keys({
  name: z.string(),
  metadata_store: z.string(),
  content_store: z.string(),
  read_only: flag,
  async: unused,
  cache: unused,
  allowed_clients: z.array(z.string()).default([]),
  denied_clients: unset("list only the allowed clients"),
  require_auth: unset("NFS has no passwords here"),
  allowed_auth_methods: z
    .array(z.string())
    .refine((list) => list.includes("anonymous"), "cfs also accepts anonymous calls")
    .optional(),
  root_attr: unset("remove it, and use chmod and chown on the mounted share"),
  identity_mapping: keys({
    map_all_to_anonymous: flag,
    map_privileged_to_anonymous: flag,
    anonymous_uid: z.int().optional(),
    anonymous_gid: z.int().optional(),
  }).default({}),
});

const nfs = z.object({
  enabled: yesOrNo.refine((isOn) => isOn, "this gateway serves only NFS").optional(),
  port: unused,
  max_connections: unused,
  timeouts: z.object({ shutdown: unused }).optional(),
});

const schema = keys({
  logging: unused,
  cache: unused,
  server: z.object({ shutdown_timeout: unused, metrics: z.object({ enabled: flag, port: z.int().default(9090) }).optional() }).default({}),
  metadata: section,
  content: section,
  shares: z.array(share),
  adapters: keys({ nfs: nfs.optional() }).default({}),
});

function storeOf(entry: z.infer<typeof store>): object {
  if (entry.type === "memory") return entry;
  if (entry.type !== "s3") return { type: "disk", path: entry.type === "badger" ? entry.badger.db_path : entry.filesystem.path };
  const { s3 } = entry;
  return { type: "s3", url: `s3://${s3.bucket}/${s3.key_prefix}`.replace(/\/$/, ""), endpoint: s3.endpoint || undefined };
}

function shareOf({ identity_mapping: users, ...entry }: z.infer<typeof share>): object {
  return {
    name: entry.name,
    metadata: `metadata.${entry.metadata_store}`,
    content: `content.${entry.content_store}`,
    "read-only": entry.read_only,
    allow: entry.allowed_clients.length === 0 ? undefined : entry.allowed_clients,
    squash: users.map_all_to_anonymous === true ? "all" : users.map_privileged_to_anonymous === false ? "none" : "root",
    "anonymous-uid": users.anonymous_uid,
    "anonymous-gid": users.anonymous_gid,
  };
}

/** Returns other files as they are. */
export function fromDittoFs(value: unknown, complain: Complain): unknown {
  if (typeof value !== "object" || value === null || !("metadata" in value)) return value;
  const { server, adapters, shares, ...file } = checked(schema, value, complain);
  const stores = (["metadata", "content"] as const).flatMap((kind) =>
    Object.entries(file[kind].stores).map(([name, entry]) => [`${kind}.${name}`, storeOf(entry)] as const),
  );
  return {
    listen: adapters.nfs?.port,
    metrics: server.metrics?.enabled === true ? server.metrics.port : undefined,
    "max-connections": adapters.nfs?.max_connections,
    "stop-timeout": adapters.nfs?.timeouts?.shutdown ?? server.shutdown_timeout,
    stores: Object.fromEntries(stores),
    shares: shares.map(shareOf),
  };
}
