import { expect, test } from "vitest";
import { chooseServers } from "./hosts.ts";

const nodes = ["rack=a host=top", "rack=b host=top", "rack=a host=n2 note=x", "rack=a host=n2"].map((line, at) => ({
  number: at + 1,
  address: `127.0.0.1:${9400 + at}`,
  labels: line.split(" "),
}));
const admin = { nodeList: () => Promise.resolve({ nodes }) } as never;

test("a name or an address never stands for several machines", async () => {
  await expect(chooseServers(admin, "n2")).resolves.toMatchObject({ numbers: [3, 4] });
  for (const target of ["top", "127.0.0.1"]) await expect(chooseServers(admin, target)).rejects.toThrow("several hosts");
});
