/** One directory of a real cluster, and four ways to it: a mount, SMB, NFS and S3. */
import { chown, readFile, unlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort } from "@cfs/testkit";
import { RawClient, withMode, withSize } from "../nfs/raw-client.ts";
import type { Service } from "../nfs/site.ts";
import { clientOf } from "../s3/plain-client.ts";
import { as, owner, SmbSite } from "../smb/site.ts";

/** Paths begin at the directory. A call that is refused rejects with the words of its protocol. */
export interface Door {
  readonly name: "mount" | "SMB" | "NFS" | "S3";
  read(path: string): Promise<string>;
  write(path: string, text: string): Promise<unknown>;
  remove(path: string): Promise<unknown>;
}

/** It is a bucket too. */
export const directory = "/team/box";
const fileSync = 2;

/** It stays in this network, where the test itself can be the client of NFS and S3. */
export class DoorSite extends SmbSite {
  readonly box: string = join(this.base, "mnt", directory);
  /** For `open`. */
  readonly serverFlags: string[] = [];
  #server: Awaited<ReturnType<SmbSite["cluster"]>> | null = null;

  override isolate(): Promise<void> {
    return Promise.resolve();
  }

  override async cluster(): ReturnType<SmbSite["cluster"]> {
    this.#server = await super.cluster(this.serverFlags);
    return this.#server;
  }

  async killServer(): Promise<void> {
    if (this.#server === null) return;
    await this.#server.server.stop("SIGKILL");
    this.#server = { ...this.#server, server: await this.#server.restart() };
  }

  /** With a tenant, the gateways of SMB and NFS run as its machines. */
  doors(tenant: string | null): Promise<Door[]> {
    return Promise.all([this.#mountDoor(), this.#smbDoor(tenant), this.#nfsDoor(tenant), this.#s3Door()]);
  }

  async #gateway(words: readonly string[], tenant: string | null): Promise<Service> {
    const port = await freePort();
    const all = ["gateway", ...words, "--server", this.address, "--listen", `127.0.0.1:${port}`];
    if (tenant === null) return this.start(all, port);
    const { token } = await this.admin<{ token: string }>(`token create --client --tenant ${tenant} --grant root`);
    return this.start([...all, "--token", token], port, [`HOME=${this.directory(`home-${port}`)}`]);
  }

  async #mountDoor(): Promise<Door> {
    return {
      name: "mount",
      read: (path) => readFile(join(this.box, path), "latin1"),
      write: (path, text) => writeFile(join(this.box, path), text).then(() => chown(join(this.box, path), owner.uid, owner.uid)),
      remove: (path) => unlink(join(this.box, path)),
    };
  }

  async #smbDoor(tenant: string | null): Promise<Door> {
    const { port } = await this.#gateway(["smb", "/team", "--state", join(this.base, "smb state"), "--json"], tenant);
    const local = join(this.base, "by-smb");
    const run = async (command: string): Promise<void> => {
      const output = await this.client(command, [...as(owner), "-p", String(port)]);
      if (output.includes("NT_STATUS_")) throw new Error(output);
    };
    return {
      name: "SMB",
      read: (path) => run(`get box/${path} ${local}`).then(() => readFile(local, "latin1")),
      write: (path, text) => writeFile(local, text).then(() => run(`put ${local} box/${path}`)),
      remove: (path) => run(`del box/${path}`),
    };
  }

  async #nfsDoor(tenant: string | null): Promise<Door> {
    const gateway = await this.#gateway(["nfs", "--path", tenant === null ? directory : "/box", "--name", "/box"], tenant);
    const inParent = async <Result>(path: string, work: (client: RawClient, parent: string, name: string) => Promise<Result>) => {
      using client = await RawClient.connect(gateway, owner.uid);
      const names = path.split("/");
      let parent = await client.mount("/box");
      for (const name of names.slice(0, -1)) parent = await client.lookup(parent, name);
      return await work(client, parent, names.at(-1) ?? "");
    };
    return {
      name: "NFS",
      read: (path) => inParent(path, async (client, parent, name) => client.read(await client.lookup(parent, name))),
      write: (path, text) =>
        inParent(path, async (client, parent, name) => {
          const file = await client.make("CREATE", parent, name, 0, ...withMode(0o644));
          await client.call("SETATTR", file, ...withSize(0n), 0);
          await client.write(file, 0, text, fileSync);
        }),
      remove: (path) => inParent(path, (client, parent, name) => client.call("REMOVE", parent, name)),
    };
  }

  async #s3Door(): Promise<Door> {
    const ask = clientOf(await this.s3(["--root", "/team"]), await this.key(`--user ${owner.name}`));
    return {
      name: "S3",
      read: async (path) => (await ask({ method: "GET", path: `/box/${path}` })).text,
      write: (path, body) => ask({ method: "PUT", path: `/box/${path}`, body }),
      remove: (path) => ask({ method: "DELETE", path: `/box/${path}` }),
    };
  }
}
