/** The kernel names the user of a connection. The tests with a second user need root. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { Admission } from "./admission.ts";
import { isOfThisMachine, peerUserOf } from "./peer-user.ts";

const ownUid = process.geteuid!();
const otherUid = 4711;
const ownAddresses = Object.values(networkInterfaces())
  .flatMap((list) => list ?? [])
  .filter(({ scopeid }) => !scopeid)
  .map(({ address }) => address);
const hasIpv6 = ownAddresses.includes("::1");
const isRoot = ownUid === 0;

async function listening(where: { host: string; port: 0 } | { path: string }): Promise<{ port: number; accepted: Promise<Socket> }> {
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true });
  server.on("connection", (socket) => onTestFinished(() => void socket.destroy()));
  onTestFinished(() => void server.close());
  await once(server.listen(where), "listening");
  return { port: (server.address() as AddressInfo).port, accepted: once(server, "connection").then(([socket]) => socket as Socket) };
}

function runAsOther(program: string): ReturnType<typeof spawn> {
  const child = spawn(process.execPath, ["-e", `process.setuid(${otherUid}); const net = require("net"); ${program}`]);
  onTestFinished(() => void child.kill("SIGKILL"));
  return child;
}

const pairs = [
  ...[...ownAddresses, "127.1.2.3"].map((address) => [address, address]),
  ...(hasIpv6 ? ["::", "127.0.0.1"].flatMap((host) => ["127.0.0.1", "::ffff:127.0.0.1"].map((dialled) => [host, dialled])) : []),
] as [string, string][];

test.runIf(isRoot).each(pairs)(
  "a listener on %s learns the user who dials %s, and none after that user has closed",
  async (host, dialled) => {
    const { port, accepted } = await listening({ host, port: 0 });
    const child = runAsOther(`net.connect(${port}, "${dialled}")`);
    const socket = await accepted;
    expect(peerUserOf(socket)).toBe(otherUid);
    child.kill("SIGKILL");
    await once(child, "exit");
    expect(peerUserOf(socket)).toBe("unknown");
  },
);

test.runIf(isRoot)("a Unix socket names its user", async () => {
  const { accepted } = await listening({ path: `\0cfs-peer-user-${process.pid}` });
  runAsOther(`net.connect("\\0cfs-peer-user-${process.pid}")`);
  const socket = await accepted;
  expect(peerUserOf(socket)).toBe(otherUid);
  expect(peerUserOf(socket.destroy())).toBe("unknown");
});

test.runIf(isRoot)("a client learns the user of a server before and after that has accepted", async () => {
  const stop = `console.log(String(this.address().port)); process.kill(process.pid, "SIGSTOP")`;
  const child = runAsOther(`net.createServer((socket) => socket.write("x")).listen(0, "127.0.0.1", function () { ${stop} })`);
  const port = Number(await once(child.stdout!, "data"));
  await expect.poll(() => execFileSync("cat", [`/proc/${child.pid}/stat`], { encoding: "latin1" })).toContain(") T ");
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  onTestFinished(() => void socket.destroy());
  await once(socket, "connect");
  expect(peerUserOf(socket)).toBe(otherUid);
  child.kill("SIGCONT");
  await once(socket, "data");
  expect(peerUserOf(socket)).toBe(otherUid);
});

test.runIf(isRoot)("a user whom the user namespace does not map is not taken for the user nobody", async () => {
  const program = `import { peerUserOf } from "${new URL("peer-user.ts", import.meta.url).href}"; import net from "node:net";
    net.createServer((socket) => console.log(peerUserOf(socket))).listen(0, "127.0.0.1", function () { console.log(String(this.address().port)) })`;
  const child = spawn("unshare", ["--map-root-user", process.execPath, "--conditions=cfs-source", "--input-type=module", "-e", program]);
  onTestFinished(() => void child.kill("SIGKILL"));
  runAsOther(`net.connect(${Number(await once(child.stdout, "data"))}, "127.0.0.1")`);
  expect(String(await once(child.stdout, "data"))).toBe("unknown\n");
});

test("the routes say which addresses are of this machine", () => {
  expect(["127.9.9.9", "::ffff:127.0.0.1", ...ownAddresses].filter((address) => !isOfThisMachine(address))).toEqual([]);
  expect(["203.0.113.9", "::ffff:203.0.113.9", "2001:db8::9"].filter(isOfThisMachine)).toEqual([]);
});

test("a listener admits root, its own user and those of the option, and a refusal names the option", async () => {
  const admission = await Admission.of(["nobody", "4712"]);
  for (const uid of [0, ownUid, 65_534, 4712]) expect(admission.refusal(uid, "it")).toBeNull();
  for (const peer of [otherUid, "remote", "unknown"] as const)
    expect(admission.refusal(peer, "it")).toMatchObject({ code: "ACCESS_DENIED", text: expect.stringContaining("--allow-user") as string });
  await expect(Admission.of(["no such user"])).rejects.toThrow('--allow-user: this machine has no user "no such user"');
});
