/**
 * The S3 servers of the benchmark. Each keeps one copy on one drive, and has the bucket "bench".
 * The site has a network of its own, so ports are fixed and nothing can reach another machine.
 */
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { buildC } from "@cfs/testkit/posix";
import type { Service, Site } from "../../nfs/site.ts";

export const s3Port = 9000;
/** It has the flags for Node that users get. */
const launcher = join(import.meta.dirname, "../../../cfs");
const cfsAddress = "127.0.0.1:9400";
const peerKey = { accessKey: "bench", secretKey: "secret-of-the-benchmark" };

export function loadProgram(): string {
  return buildC({ name: "s3-load", sources: [join(import.meta.dirname, "s3-load.c")], flags: ["-O3", "-lcrypto"] });
}

/** Its output goes to a file, so that reading it costs nothing. */
async function daemon(site: Site, ...words: string[]): Promise<void> {
  await site.service(["env", "-C", site.base, "sh", "-c", 'echo; exec "$@" >>daemons.log 2>&1', "sh", ...words], 0);
}

async function untilItWorks(site: Site, ...words: string[]): Promise<void> {
  for (let attempt = 0; attempt < 200; attempt++) {
    if ((await site.run(...words)).code === 0) return;
    await setTimeout(250);
  }
  throw new Error(`${words.join(" ")} keeps failing: ${(await site.run("tail", join(site.base, "daemons.log"))).stdout}`);
}

function makeBucket(site: Site, { accessKey, secretKey }: typeof peerKey): Promise<void> {
  Object.assign(site.env, { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey });
  return untilItWorks(site, loadProgram(), `${s3Port}`, "", "0", "1", "0");
}

export function startGateway(site: Site): Promise<Service> {
  return site.service([launcher, "gateway", "s3", "--server", cfsAddress, "--listen", `${s3Port}`], s3Port);
}

export async function startCfs(site: Site): Promise<Service> {
  await site.service([launcher, "server", "start", "--data", site.directory("drive"), "--listen", cfsAddress, "--json"], 0);
  const key = await site.must(launcher, "admin", "key", "create", "--user", "1000", "--server", cfsAddress, "--json");
  const gateway = await startGateway(site);
  await makeBucket(site, JSON.parse(key) as typeof peerKey);
  return gateway;
}

export async function mountCfs(site: Site): Promise<string> {
  await site.must(launcher, "mount", "--server", cfsAddress, site.directory("mnt"));
  return site.directory("mnt");
}

/**
 * SeaweedFS 4.18 syncs nothing for a PUT, even after `fs.configure -fsync`. So the folders of its
 * data and of its names get the attribute S, with which the kernel syncs each write. The indexes of
 * its volumes do not get it, because they can be rebuilt.
 */
export async function startSeaweed(site: Site, isSynced: boolean): Promise<void> {
  const [data, names] = [site.directory("data"), site.directory("names")];
  if (isSynced) await site.must("chattr", "+S", data, names);
  writeFileSync(join(site.base, "filer.toml"), `[leveldb2]\nenabled = true\ndir = "${names}"\n`);
  const identities = [{ name: "bench", credentials: [peerKey], actions: ["Admin", "Read", "Write"] }];
  writeFileSync(join(site.base, "s3.json"), JSON.stringify({ identities }));
  const places = [`-dir=${data}`, `-volume.dir.idx=${site.directory("indexes")}`, `-master.dir=${site.directory("master")}`];
  const sockets = ["filer", "s3"].map((part) => `-${part}.localSocket=${site.base}/${part}.sock`);
  const flags = `-ip=127.0.0.1 -master.telemetry=false -volume.max=32 -s3 -s3.port=${s3Port} -s3.config=s3.json`.split(" ");
  await daemon(site, "weed", "server", ...places, ...sockets, ...flags);
  await makeBucket(site, peerKey);
  // It would make these volumes at the first PUT, and fail that until its volume server has joined.
  await untilItWorks(site, "curl", "--fail", "--noproxy", "*", "http://127.0.0.1:9333/vol/grow?collection=bench&count=7");
}

/** One OSD with BlueStore, which syncs each write. Ceph's own connections have no keys. */
export async function startRadosgw(site: Site): Promise<void> {
  const [id, osdId, monitor, { base }] = [randomUUID(), randomUUID(), "[v2:127.0.0.1:3300]", site];
  const settings = `[global]
    fsid = ${id}
    mon_host = ${monitor}
    public_addr = 127.0.0.1
    auth_cluster_required = none
    auth_service_required = none
    auth_client_required = none
    ms_mon_client_mode = crc
    run_dir = ${base}
    admin_socket =
    crash_dir = ${base}
    log_to_file = false
    mon_cluster_log_to_file = false
    mon_data = ${base}/mon
    osd_data = ${site.directory("osd")}
    osd_crush_chooseleaf_type = 0
    osd_pool_default_size = 1
    osd_pool_default_pg_num = 8
    osd_pool_default_pg_autoscale_mode = off
    bluestore_block_size = 20G
    bluestore_debug_enforce_settings = ssd
    debug_rgw = 0/0
    rgw_data = ${site.directory("rgw")}
    rgw_frontends = beast endpoint=127.0.0.1:${s3Port} tcp_nodelay=1
  `;
  writeFileSync((site.env["CEPH_CONF"] = join(base, "ceph.conf")), settings.replaceAll(/^ +/gm, ""));
  await site.must("monmaptool", "--create", "--fsid", id, "--addv", "a", monitor, join(base, "map"));
  await site.must("ceph-mon", "--mkfs", "-i", "a", "--monmap", join(base, "map"));
  await daemon(site, "ceph-mon", "-f", "-i", "a");
  await site.must("ceph", "osd", "new", osdId, "0");
  await site.must("ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", osdId);
  await daemon(site, "ceph-osd", "-f", "-i", "0");
  const key = [`--access-key=${peerKey.accessKey}`, `--secret-key=${peerKey.secretKey}`];
  await site.must("radosgw-admin", "user", "create", "--uid=bench", "--display-name=bench", ...key);
  await daemon(site, "radosgw", "-f");
  await makeBucket(site, peerKey);
}
