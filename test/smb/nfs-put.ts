/**
 * `nfs-put.ts HOST DIRECTORY/NAME...` makes files in /team of this machine's NFS gateway, with the
 * tickets of KRB5CCNAME. It prints the status of each.
 */
import { offerTicket } from "@cfs/native";
import { programs } from "@cfs/nfs/testing";
import { GssClient } from "../nfs/gss-client.ts";
import { encode, RawClient, statusName, withMode } from "../nfs/raw-client.ts";

const [host = "", ...paths] = process.argv.slice(2);
const v3 = { lookup: 3, create: 8 };
const gateway = { port: 2049 };

using plain = await RawClient.connect(gateway);
using client = new GssClient(gateway);
const top = await plain.mount("/team");
await client.login(await offerTicket(`nfs@${host}`, {}));
for (const path of paths) {
  const [directory = "", name = ""] = path.split("/");
  const found = await client.call(programs.nfs, 3, v3.lookup, encode(top, directory));
  if (found.u32() !== 0) throw new Error(`${directory} is missing`);
  const made = await client.call(programs.nfs, 3, v3.create, encode(found.string(), name, 1, ...withMode(0o644)));
  console.log(statusName(made.u32()));
}
