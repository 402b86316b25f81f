/**
 * Translates a configuration file of DittoFS into the keys of cfs.
 *
 * Invariant: a key that limits access has its effect or is refused. Keys that only tune DittoFS
 * have no effect. Its two lists of stores may repeat a name, so each name gets a prefix. Later
 * versions say `payload` for `content`, `base_path` for `path` and `prefix` for `key_prefix`.
 */
import type { StoredSource } from "@cfs/nfs/gateway";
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
  key_prefix: z.string().optional(),
  prefix: z.string().default(""),
  endpoint: z.string().optional(),
  access_key_id: noKey,
  secret_access_key: noKey,
});

const store = z.discriminatedUnion(
  "type",
  [
    z.object({ type: z.literal("memory") }),
    z.object({ type: z.literal("badger"), badger: z.object({ db_path: z.string() }) }),
    z.object({
      type: z.literal("filesystem"),
      filesystem: z.union([z.object({ path: z.string() }), z.object({ base_path: z.string() })], "expected the key path or base_path"),
    }),
    z.object({ type: z.literal("s3"), s3: bucket }),
  ],
  "expected a store with the type memory, badger, filesystem or s3",
);
const section = keys({ global: unused, transfer: unused, stores: z.record(z.string(), store) });

const ownerId = z.int().min(0).max(0xffff_fffe).default(0);
const top = keys({
  mode: z.int().min(0).max(0o777, "expected a mode such as 0755").default(0o755),
  uid: ownerId,
  gid: ownerId,
}).optional();

const share = keys({
  name: z.string(),
  metadata_store: z.string(),
  content_store: z.string().optional(),
  payload: z.string().optional(),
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
  root_directory_attributes: top,
  root_attr: top,
  // cfs shows other machines only their own mounts anyway.
  dump_restricted: flag,
  dump_allowed_clients: unused,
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

const smb = z.object({ enabled: unset("switch it off, and run: cfs gateway smb") });

const schema = keys({
  logging: unused,
  telemetry: unused,
  gc: unused,
  cache: unused,
  server: z.object({ shutdown_timeout: unused, metrics: z.object({ enabled: flag, port: z.int().default(9090) }).optional() }).default({}),
  metadata: section,
  content: section.optional(),
  payload: section.optional(),
  shares: z.array(share),
  adapters: keys({ nfs: nfs.optional(), smb: smb.optional() }).default({}),
});

function storeOf(entry: z.infer<typeof store>): object {
  if (entry.type === "memory") return entry;
  if (entry.type === "badger") return { type: "disk", path: entry.badger.db_path };
  if (entry.type === "filesystem")
    return { type: "disk", path: "path" in entry.filesystem ? entry.filesystem.path : entry.filesystem.base_path };
  const { s3 } = entry;
  return { type: "s3", url: `s3://${s3.bucket}/${s3.key_prefix ?? s3.prefix}`.replace(/\/$/, ""), endpoint: s3.endpoint || undefined };
}

function shareOf({ identity_mapping: users, ...entry }: z.infer<typeof share>, content: string): object {
  return {
    name: entry.name,
    metadata: `metadata.${entry.metadata_store}`,
    content: `content.${content}`,
    "read-only": entry.read_only,
    allow: entry.allowed_clients.length === 0 ? undefined : entry.allowed_clients,
    squash: users.map_all_to_anonymous === true ? "all" : users.map_privileged_to_anonymous === false ? "none" : "root",
    "anonymous-uid": users.anonymous_uid,
    "anonymous-gid": users.anonymous_gid,
  };
}

export interface Translation {
  readonly file: unknown;
  /** For each share. */
  readonly tops: readonly StoredSource["top"][];
}

/** Returns other files as they are. */
export function fromDittoFs(value: unknown, complain: Complain): Translation {
  const has = (key: string): boolean => typeof value === "object" && value !== null && key in value;
  if (has("controlplane"))
    complain(["controlplane"], "this DittoFS has its shares in a database; list them as in: cfs gateway nfs check --help");
  if (!has("metadata")) return { file: value, tops: [] };
  const { server, adapters, shares, metadata, content, payload } = checked(schema, value, complain);
  const lists = { metadata: metadata.stores, content: { ...content?.stores, ...payload?.stores } };
  const stores = Object.entries(lists).flatMap(([kind, list]) =>
    Object.entries(list).map(([name, entry]) => [`${kind}.${name}`, storeOf(entry)] as const),
  );
  const [only, ...others] = Object.keys(lists.content);
  const contentOf = (entry: z.infer<typeof share>, index: number): string =>
    entry.content_store ||
    entry.payload ||
    (others.length === 0 && only) ||
    complain(["shares", index], "expected content_store or payload, with the name of a store");
  const file = {
    listen: adapters.nfs?.port,
    metrics: server.metrics?.enabled === true ? server.metrics.port : undefined,
    "max-connections": adapters.nfs?.max_connections || undefined,
    "stop-timeout": adapters.nfs?.timeouts?.shutdown ?? server.shutdown_timeout,
    stores: Object.fromEntries(stores),
    shares: shares.map((entry, index) => shareOf(entry, contentOf(entry, index))),
  };
  return { file, tops: shares.map((entry) => entry.root_directory_attributes ?? entry.root_attr) };
}
