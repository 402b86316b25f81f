/**
 * nfs-files.ts ACTION SHARE...: the files of the NFS fixtures. `write` makes three, and `show`
 * prints them with their handles. `change` makes small changes to them, and `walk` prints all
 * files.
 */
import { createHash } from "node:crypto";
import { RawClient, withSize } from "../nfs/raw-client.ts";

const [action, ...shares] = process.argv.slice(2);
/** A store keeps each of these sizes in another way. */
const bytesByName = { small: 100, medium: 20_000, large: 600_000 };

using client = await RawClient.connect({ port: 2049 });

async function write(root: string, share: string): Promise<void> {
  for (const [name, bytes] of Object.entries(bytesByName)) {
    const file = await client.create(root, name, 0o640);
    await client.write(file, 0, "".padEnd(bytes, `${share}/${name} `));
    await client.commit(file);
    await client.write(file, 50, "changed");
    await client.commit(file);
  }
}

async function change(root: string): Promise<void> {
  const directory = await client.mkdir(root, "directory", 0o750);
  const [added, large] = [await client.create(directory, "added", 0o600), await client.lookup(root, "large")];
  await client.call("RENAME", root, "medium", directory, "renamed");
  await client.call("REMOVE", root, "small");
  await client.call("LINK", large, directory, "link");
  await client.call("SETATTR", large, ...withSize(500_000n), 0);
  await client.write(added, 0, "".padEnd(20_000, "only logged "));
  await client.write(large, 70_000, "only logged");
  for (const file of [added, large]) await client.commit(file);
}

async function show(directory: string, path: string, names: readonly string[]): Promise<void> {
  for (const name of names) {
    const file = await client.lookup(directory, name);
    const { type, mode, uid, size, ctime } = await client.stat(file);
    const hash = createHash("sha256").update(type === 2 ? "" : await client.read(file));
    const fields = [`${path}/${name}`, Buffer.from(file, "latin1").toString("hex"), mode, uid, size, ctime, hash.digest("hex")];
    process.stdout.write(`${fields.join(" ")}\n`);
    if (type === 2) await walk(file, `${path}/${name}`);
  }
}

async function walk(directory: string, path: string): Promise<void> {
  const names = (await Array.fromAsync(client.pages(directory))).flat();
  await show(directory, path, names.filter((name) => !name.startsWith(".")).toSorted());
}

for (const share of shares) {
  const root = await client.mount(share);
  if (action === "write") await write(root, share);
  else if (action === "change") await change(root);
  else if (action === "walk") await walk(root, share);
  else await show(root, share, Object.keys(bytesByName));
}
