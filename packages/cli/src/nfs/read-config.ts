/**
 * Turns the file or the flags into a configuration. An error names the file, the line and the key.
 */
import { resolve } from "node:path";
import { typedPath } from "@cfs/core";
import type { GatewayConfig, ShareConfig, StoreConfig } from "@cfs/nfs/gateway";
import type { TraceOptions } from "@cfs/traces";
import { principalProblem } from "@cfs/trust";
import { isPair, isScalar, visit } from "yaml";
import { valueOf } from "../input/bounded-yaml.ts";
import { type CacheFlags, cacheOptionsOf } from "../input/cache-flags.ts";
import { checked, type Complain, parseYaml } from "../input/config-file.ts";
import { configSchema } from "./config-schema.ts";
import type { ConfigFile, ShareEntry, StoreEntry } from "./config-schema.ts";
import { fromDittoFs } from "./dittofs.ts";
import { peersOf } from "./peers-config.ts";
import type { PeersKeys } from "./peers-config.ts";
import { defaultStateDirectory, nfsPort, ownMachine } from "./values.ts";

export type NfsConfig = GatewayConfig & TraceOptions;

/** Also of stores. Each share is compared with each other one. */
const sharesMax = 10_000;

/** Flags that go before the file. */
export interface Overrides extends Pick<ConfigFile, "listen" | "portmapper" | "metrics" | "state">, CacheFlags, PeersKeys, TraceOptions {
  readonly allowUser?: readonly string[];
  readonly maxConnections?: number;
  readonly stopTimeout?: number;
  readonly keytab?: string;
  readonly principal?: readonly (readonly [principal: string, user: string])[];
}

function isTopOfDittoFs(node: unknown): boolean {
  return isPair(node) && isScalar(node.key) && ["root_directory_attributes", "root_attr"].includes(String(node.key.value));
}

/** Relative paths begin at the directory of the file. */
export function configOfText(text: string, file: string, overrides: Overrides): NfsConfig {
  const { document, errorAt, complain } = parseYaml(text, file, "see the example in: cfs gateway nfs check --help");
  visit(document, {
    Pair(_, { key, value: node }, path) {
      if (!isScalar(key) || !isScalar(node) || typeof node.value !== "number" || String(node.value) === node.source) return;
      // 0.1.0 read 2024.10 as 2024.1, and data may lie there. Only the user knows which is meant.
      if (["name", "directory", "path", "state", "cache-dir"].includes(String(key.value)))
        throw errorAt(
          node.range?.[0] ?? 0,
          `put ${node.source} in quotes; without them it is a number, which cfs 0.1.0 read as "${node.value}"`,
        );
      // DittoFS reads YAML 1.1, where 0755 is octal.
      if (key.value === "mode" && /^0[0-7]+$/.test(node.source ?? "") && path.some(isTopOfDittoFs))
        node.value = Number.parseInt(node.source ?? "", 8);
      // YAML makes 16 of 16.000, and the reader must see that it has two readings.
      if (/^\d+\.\d{3}$/.test(node.source ?? "")) node.value = node.source;
    },
  });
  const { file: value, tops } = fromDittoFs(valueOf(document), complain);
  const config = configOf(value, resolve(file, ".."), overrides, complain);
  const withTop = (share: ShareConfig, index: number): ShareConfig =>
    tops[index] === undefined ? share : { ...share, source: { ...share.source, top: tops[index] } };
  return { ...config, shares: config.shares.map(withTop) };
}

export function configOf(value: unknown, base: string, overrides: Overrides, complain: Complain): NfsConfig {
  for (const [key, part] of Object.entries(Object(value) as object))
    if ((key === "shares" || key === "stores") && Object.keys(Object(part) as object).length > sharesMax)
      complain([key], `a gateway has ${sharesMax} at most`);
  const file = checked(configSchema, value, complain);
  const stores = new Map(Object.entries(file.stores).map(([name, store]) => [name, storeOf(store, base)]));
  for (const name of stores.keys())
    if (!/^[\w.-]+$/.test(name)) complain(["stores", name], "expected a name of letters, digits, dots and dashes");
  const kerberos = kerberosOf(file, base, overrides, complain);
  const shares: ShareConfig[] = [];
  for (const [index, entry] of file.shares.entries()) {
    const wrong = (key: keyof ShareEntry, message: string): never => complain(["shares", index, key], message);
    const share = shareOf({ ...entry, sec: entry.sec ?? (kerberos && "krb5") }, stores, base, wrong);
    for (const other of shares) checkPair(share, other, wrong);
    shares.push(share);
  }
  const { host = null, port = nfsPort } = overrides.listen ?? file.listen ?? {};
  const isLocal = shares.every(({ allow }) => allow.every((network) => ownMachine.includes(network)));
  const listen = { host: host ?? (isLocal ? "127.0.0.1" : null), port };
  return {
    ...listen,
    peers: peersOf(file, overrides, { ...listen, stores, shares }, complain),
    usesPortmapper: overrides.portmapper ?? file.portmapper ?? port === nfsPort,
    metrics: overrides.metrics ?? file.metrics ?? null,
    stateDirectory: overrides.state === undefined ? pathAt(base, file.state ?? defaultStateDirectory()) : resolve(overrides.state),
    allowedUsers: [...(file["allow-users"] ?? []), ...(overrides.allowUser ?? [])],
    connectionsMax: overrides.maxConnections ?? file["max-connections"],
    stopTimeoutMs: overrides.stopTimeout ?? file["stop-timeout"],
    traceEndpoint: overrides.traceEndpoint ?? file["trace-endpoint"],
    traceRatio: overrides.traceRatio ?? file["trace-ratio"],
    traceLimit: overrides.traceLimit ?? file["trace-limit"],
    leaseSeconds: Math.ceil(file.lease / 1000),
    cache: cacheOf(file, base, overrides, complain),
    kerberos,
    stores,
    shares,
  };
}

function cacheOf(file: ConfigFile, base: string, overrides: Overrides, complain: Complain): GatewayConfig["cache"] {
  const cacheDir = overrides.cacheDir ?? (file["cache-dir"] === undefined ? undefined : pathAt(base, file["cache-dir"]));
  if (cacheDir === undefined && file["cache-size"] !== undefined) complain(["cache-size"], 'a cache also needs "cache-dir: DIRECTORY"');
  if (cacheDir !== undefined && !Object.values(file.stores).some(({ type }) => type === "cluster"))
    complain(["cache-dir"], "only data of a cfs server is cached, and this gateway serves none; leave the cache out");
  return cacheOptionsOf({ cacheDir, cacheSize: overrides.cacheSize ?? file["cache-size"] });
}

function kerberosOf(file: ConfigFile, base: string, overrides: Overrides, complain: Complain): GatewayConfig["kerberos"] {
  const users = { ...file.principals, ...Object.fromEntries(overrides.principal ?? []) };
  for (const principal of Object.keys(users)) {
    const problem = principal.includes("*") ? "expected one principal without *" : principalProblem(principal);
    if (problem !== null) complain(["principals", principal], problem);
  }
  if (overrides.keytab !== undefined) return { keytab: resolve(overrides.keytab), users };
  if (file.keytab !== undefined) return { keytab: pathAt(base, file.keytab), users };
  const missing = 'Kerberos needs the keys of the gateway: --keytab FILE, or "keytab" in the configuration';
  for (const [index, { sec = "sys" }] of file.shares.entries()) if (sec !== "sys") complain(["shares", index, "sec"], missing);
  return Object.keys(users).length > 0 ? complain([file.principals === undefined ? "principal" : "principals"], missing) : undefined;
}

function pathAt(base: string, text: string): string {
  return resolve(base, typedPath(text, base));
}

function storeOf(store: StoreEntry, base: string): StoreConfig {
  if (store.type === "memory") return { type: "memory", sizeBytes: store.size };
  if (store.type === "module") return { ...store, path: pathAt(base, store.path), directory: base };
  return store.type === "disk" ? { type: "disk", path: pathAt(base, store.path) } : store;
}

type Wrong = (key: keyof ShareEntry, message: string) => never;

function shareOf(entry: ShareEntry, stores: GatewayConfig["stores"], base: string, wrong: Wrong): ShareConfig {
  const { source, level } = sourceOf(entry, stores, base, wrong);
  const { name, squash, durability = level, allow = ownMachine } = entry;
  if (durability !== level && durability !== "memory")
    wrong("durability", `this share can have ${level === "memory" ? "only memory" : `${level} or memory`}`);
  return {
    name,
    source,
    squash,
    durability,
    allow,
    isReadOnly: entry["read-only"],
    anonymousUid: entry["anonymous-uid"] ?? null,
    anonymousGid: entry["anonymous-gid"] ?? null,
    needsPrivilegedPort: entry["privileged-ports"],
    sec: entry.sec,
  };
}

function sourceOf(
  entry: ShareEntry,
  stores: GatewayConfig["stores"],
  base: string,
  wrong: Wrong,
): { readonly source: ShareConfig["source"]; readonly level: ShareConfig["durability"] } {
  if (entry.directory !== undefined) {
    for (const key of ["metadata", "content", "path"] as const)
      if (entry[key] !== undefined) wrong(key, "a share of a directory uses no store");
    return { source: { directory: pathAt(base, entry.directory) }, level: "local" };
  }
  const { metadata = wrong("name", 'this share needs "directory: PATH" or "metadata: STORE"'), content = metadata } = entry;
  const typeOf = (key: "metadata" | "content", name: string): StoreConfig["type"] =>
    stores.get(name)?.type ?? wrong(key, `there is no store "${name}"; known are ${[...stores.keys()].join(", ") || "none"}`);
  const [metadataType, contentType] = [typeOf("metadata", metadata), typeOf("content", content)];
  if (metadataType === "s3") wrong("metadata", "S3 can store only content; name a store of the type disk here");
  const path = entry.path ?? (metadataType === "cluster" && content === metadata ? "/" : entry.name);
  // A share is as durable as the weaker one of its stores.
  const types = [metadataType, contentType];
  return {
    source: { metadata, content, path },
    level: types.includes("memory") ? "memory" : types.includes("disk") || types.includes("module") ? "local" : "replicated",
  };
}

function checkPair(share: ShareConfig, other: ShareConfig, wrong: Wrong): void {
  const contains = (outer: string, inner: string): boolean => outer === "/" || inner.startsWith(`${outer}/`);
  if (share.name === other.name) wrong("name", `two shares have the name ${share.name}`);
  if (contains(share.name, other.name) || contains(other.name, share.name))
    wrong("name", `one of ${other.name} and ${share.name} would hide a part of the other`);
  const [one, two] = [share.source, other.source];
  if ("path" in one && "path" in two && one.metadata === two.metadata && one.path === two.path && one.content !== two.content)
    wrong("content", `${other.name} shows the same tree, and has its content in "${two.content}"`);
}
