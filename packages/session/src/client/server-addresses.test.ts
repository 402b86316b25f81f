/** Which server a mount tries, while servers come and go. */
import { CfsError, formatAddress } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Address, Connection } from "@cfs/rpc";
import { expect, test } from "vitest";
import { ServerAddresses } from "./server-addresses.ts";

const at = (port: number): Address => ({ host: "n", port });

/** Connects where a server is up; resolves with what was tried. */
async function tried(servers: ServerAddresses, ...up: readonly number[]): Promise<string> {
  const ports: number[] = [];
  const connect = async (address: Address): Promise<Connection> => {
    ports.push(address.port);
    if (up.includes(address.port)) return {} as Connection;
    throw new CfsError("UNREACHABLE", formatAddress(address));
  };
  const end = await servers.connect(connect).then(
    () => "",
    (reason: unknown) => ` ${CfsError.from(reason).message}`,
  );
  return ports.join(" ") + end;
}

test("a mount goes where it is sent, and past servers that are away", async () => {
  const servers = new ServerAddresses([at(1), at(2)], new ManualClock());
  expect(await tried(servers, 2)).toBe("1 2");
  servers.learn("n:3", ["n:1", "n:2", "n:3"]);
  expect(await tried(servers, 3)).toBe("3");
  expect(await tried(servers, 1)).toBe("3 1");
  // That one does not know who serves: the next one may.
  servers.learn("", ["n:1", "n:2", "n:3"]);
  expect(await tried(servers, 2, 3)).toBe("2");
  expect(await tried(servers)).toBe("2 3 1 UNREACHABLE: n:2");
});

test("what the mount was told stays, also when nobody names it any more", async () => {
  const servers = new ServerAddresses([at(1)], new ManualClock());
  servers.learn("n:2", ["n:2"]);
  expect(await tried(servers, 1)).toBe("2 1");
});

test("a silent server does not hold up the next one, and its late connection is closed", async () => {
  const clock = new ManualClock();
  const [late, closed] = [Promise.withResolvers<Connection>(), Promise.withResolvers<void>()];
  const second = {} as Connection;
  const connecting = new ServerAddresses([at(1), at(2)], clock).connect(async ({ port }) => (port === 1 ? late.promise : second));
  clock.advance(250);
  expect(await connecting).toBe(second);
  late.resolve({ close: async () => closed.resolve() } as Connection);
  await closed.promise;
});

test("remembered servers are tried until a server says where all are", async () => {
  const servers = new ServerAddresses([at(1)], new ManualClock(), [at(1), at(8), at(2)]);
  expect(await tried(servers, 2)).toBe("1 8 2");
  servers.learn("n:2", ["n:2", "n:3"]);
  expect(servers.all).toEqual(["n:2", "n:3", "n:1"]);
});

test("a server that takes connections and never welcomes does not keep the mount from the others", async () => {
  const servers = new ServerAddresses([at(1), at(2)], new ManualClock());
  const ports = [];
  for (let attempt = 0; attempt < 8; attempt++) {
    ports.push(await tried(servers, 1, 2));
    servers.learn(`n:${ports.at(-1)}`, ["n:1", "n:2"], ports.at(-1) === "2");
  }
  expect(ports.join(" ")).toBe("1 1 1 2 2 2 2 2");
});
