/** A mount with a cache, and data sets whose every byte a test can check. */
import assert from "node:assert/strict";
import { hash, randomBytes } from "node:crypto";
import { lstatSync, readdirSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import type { CacheStatus } from "@cfs/client";
import type { Cluster, ClusterMount } from "@cfs/testkit";
import { cacheOf } from "./cached-mount.ts";

export const mib: number = 1 << 20;

/** Digests by the name of the file. */
export type Digests = Record<string, string>;

/** The kernel forgets its pages first, so each byte comes from the mount or by passthrough. */
const digestsScript = `
import hashlib, json, os, sys
def digest(name):
    with open(name, "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return hashlib.sha1(file.read()).hexdigest()
os.chdir(sys.argv[1])
print(json.dumps({name: digest(name) for name in sorted(os.listdir())}))
`;

export class CachedMount implements AsyncDisposable {
  readonly mount: ClusterMount;
  readonly #cluster: Cluster;

  private constructor(cluster: Cluster, mount: ClusterMount) {
    this.#cluster = cluster;
    this.mount = mount;
  }

  static async open(cluster: Cluster, directory: string, size = "256M", ...more: string[]): Promise<CachedMount> {
    const flags = ["--cache-dir", directory, "--cache-size", size, ...more];
    return new CachedMount(cluster, await cluster.mount({ name: `cached${cluster.mounts.length}`, flags }));
  }

  status(): Promise<CacheStatus> {
    return cacheOf(this.mount.path);
  }

  async mustRead(path: string, digests: Digests): Promise<void> {
    const { stdout, stderr } = await this.#cluster.run("python3", ["-c", digestsScript, join(this.mount.path, path)]);
    assert.equal(stderr, "");
    assert.deepEqual(JSON.parse(stdout), digests);
  }

  /** The bytes that one right read takes from the servers. */
  async fetchedFor(path: string, digests: Digests): Promise<number> {
    const before = await this.status();
    await this.mustRead(path, digests);
    return (await this.status()).fetchedBytes - before.fetchedBytes;
  }

  /** New data has no names until it has left the log. A wrong byte fails at once. */
  async fill(path: string, digests: Digests): Promise<void> {
    for (let count = 0; (await this.fetchedFor(path, digests)) > 0; await setTimeout(300)) assert(count++ < 200, "the cache does not fill");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.mount.isMounted) await this.mount.umount();
  }
}

export async function writeSet(directory: string, sizes: readonly number[]): Promise<Digests> {
  const digests: Digests = {};
  await mkdir(directory, { recursive: true });
  for (const [index, sizeBytes] of sizes.entries()) {
    const bytes = randomBytes(sizeBytes);
    await writeFile(join(directory, `f${index}`), bytes, { flush: true });
    digests[`f${index}`] = hash("sha1", bytes);
  }
  return digests;
}

export function filesOf(directory: string): { path: string; sizeBytes: number }[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true }).flatMap(({ parentPath, name }) => {
    const status = lstatSync(join(parentPath, name), { throwIfNoEntry: false });
    return status?.isFile() === true ? [{ path: join(parentPath, name), sizeBytes: status.size }] : [];
  });
}
