/** nfs-files.ts write|show SHARE...: the files of the NFS fixtures, with their handles. */
import { createHash } from "node:crypto";
import { RawClient } from "../nfs/raw-client.ts";

const [action, ...shares] = process.argv.slice(2);
/** A store keeps each of these sizes in another way. */
const bytesByName = { small: 100, medium: 20_000, large: 600_000 };

using client = await RawClient.connect({ port: 2049 });
for (const share of shares) {
  const root = await client.mount(share);
  for (const [name, bytes] of Object.entries(bytesByName)) {
    if (action === "write") {
      const file = await client.create(root, name, 0o640);
      await client.write(file, 0, "".padEnd(bytes, `${share}/${name} `));
      await client.commit(file);
      await client.write(file, 50, "changed");
      await client.commit(file);
    } else {
      const file = await client.lookup(root, name);
      const { mode, uid, size, ctime } = await client.stat(file);
      const hash = createHash("sha256").update(await client.read(file));
      const fields = [`${share}/${name}`, Buffer.from(file, "latin1").toString("hex"), mode, uid, size, ctime, hash.digest("hex")];
      process.stdout.write(`${fields.join(" ")}\n`);
    }
  }
}
