/** Calls by UDP to a gateway with several addresses, in a network of its own. Needs root. */
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Site } from "./site.ts";

test.skipIf(whySkipped("NFS") !== null)("a reply comes from the address that was asked", async () => {
  await using site = new Site();
  await site.isolate();
  await site.gateway({ shares: [{ name: "a", directory: site.directory("files"), allow: ["*"] }] });
  // The NULL procedure of MOUNT.
  const script = `import socket, struct
client = socket.socket(type=socket.SOCK_DGRAM)
client.bind(("127.0.0.1", 0))
client.sendto(struct.pack(">10I", 7, 0, 2, 100005, 3, 0, 0, 0, 0, 0), ("127.0.0.2", 2049))
reply, (address, _) = client.recvfrom(100)
print(address, *struct.unpack(">6I", reply))`;
  expect(await site.must("python3", "-c", script)).toBe("127.0.0.2 7 1 0 0 0 0\n");
});
