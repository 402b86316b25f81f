/**
 * Large reads with krb5p from cfs and from NFS-Ganesha, in turns:
 * `node --conditions=cfs-source kerberos.ts [SECONDS]`, as root.
 *
 * A client needs as long to decrypt as a server to encrypt, and here they share the cores. So this
 * client decrypts and checks only every 32nd reply. It has one connection, as Linux has.
 */
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { hostname, loadavg } from "node:os";
import { basename, join } from "node:path";
import { offerTicket } from "@cfs/native";
import { programs } from "@cfs/nfs/testing";
import { Kdc, scriptArguments } from "@cfs/testkit";
import { startGanesha } from "../../nfs/ganesha.ts";
import { GssClient } from "../../nfs/gss-client.ts";
import { encode } from "../../nfs/raw-client.ts";
import { channel, compound, op } from "../../nfs/raw-session.ts";
import { Site } from "../../nfs/site.ts";

const readBytes = 1 << 20;
const readCount = 64;
const depthMax = 8;
const roundCount = 5;
const ports = { cfs: 12_049, ganesha: 2049 };

interface Turn {
  readonly mibPerSec: number;
  readonly longestMs: number;
}

/** Returns a function that reads for a time with so many calls at once. */
async function readerOf(client: GssClient, data: Buffer): Promise<(depth: number, seconds: number) => Promise<Turn>> {
  await client.login(await offerTicket(`nfs@${hostname()}`, {}));
  const { reply } = await compound(client, [op.exchangeId, 1n, "benchmark", 0, 0, 0]);
  const fore = [0, 2 * readBytes, 2 * readBytes, 8192, 8, depthMax, 0];
  const created = await compound(client, [op.createSession, reply.bigint(), reply.u32(), 0, ...fore, ...channel, 0, 0]);
  const id = { fixed: created.reply.fixed(16) };
  const slots = Array.from({ length: depthMax }, (_, index) => ({ index, number: Number(index === 0) }));
  const getHandle = 10;
  const found = await compound(
    client,
    [op.sequence, id, 1, 0, 0, 0],
    [op.putRoot],
    [op.lookup, "ganesha"],
    [op.lookup, "data"],
    [getHandle],
  );
  found.reply.skip(36 + 4 * 8);
  const handle = found.reply.string();
  return async (depth, seconds) => {
    const beganMs = performance.now();
    let [count, longestMs] = [0, 0];
    const read = async (slot: (typeof slots)[number]): Promise<void> => {
      while (performance.now() - beganMs < 1000 * seconds) {
        const [isChecked, at] = [count % 32 === 0, (count++ % readCount) * readBytes];
        const head = ["", 1, 3, op.sequence, id, ++slot.number, slot.index, depthMax - 1, 0, op.putHandle, handle];
        const message = await client.message([programs.nfs, 4, 1], encode(...head, op.read, 0n, 0n, BigInt(at), readBytes));
        const sentMs = performance.now();
        const bytes = isChecked ? (await client.send(message)).rest : await client.exchange(message);
        longestMs = Math.max(longestMs, performance.now() - sentMs);
        if (bytes.length < readBytes || (isChecked && !bytes.subarray(-readBytes).equals(data.subarray(at, at + readBytes))))
          throw new Error(`a read has returned ${bytes.length} wrong bytes`);
        client.pool.give(bytes);
      }
    };
    await Promise.all(slots.slice(0, depth).map(read));
    return { mibPerSec: count / ((performance.now() - beganMs) / 1000), longestMs };
  };
}

async function measure(seconds: number, path: string): Promise<void> {
  using own = new GssClient({ port: ports.cfs });
  using other = new GssClient({ port: ports.ganesha });
  const data = readFileSync(path);
  const readers = [await readerOf(own, data), await readerOf(other, data)];
  for (const depth of [depthMax, 1]) {
    const turns: Turn[][] = [[], []];
    for (let round = 0; round < roundCount; round++)
      for (const [index, read] of readers.entries()) turns[index]?.push(await read(depth, seconds));
    const [cfs = 0, ganesha = 0] = turns.map((all) => all.map(({ mibPerSec }) => mibPerSec).toSorted((a, b) => a - b)[roundCount >> 1]);
    const longest = turns.map((all) => Math.max(...all.map(({ longestMs }) => longestMs)).toFixed(1)).join(" and ");
    const figures = `cfs ${cfs.toFixed(0)} MiB/s, Ganesha ${ganesha.toFixed(0)} MiB/s, ratio ${(cfs / ganesha).toFixed(2)}`;
    process.stdout.write(`krb5p, ${depth} reads of 1 MiB at once: ${figures}, longest calls ${longest} ms, load ${loadavg()[0]}\n`);
  }
}

async function compare(seconds: string): Promise<void> {
  await using site = new Site();
  await site.isolate();
  await using kdc = await Kdc.start({ namespace: basename(site.base) });
  const [keytab, directory] = [await kdc.keytab(`nfs/${hostname().toLowerCase()}`), site.directory("ganesha")];
  Object.assign(site.env, await kdc.login("daemon"));
  writeFileSync(join(directory, "data"), randomBytes(readCount * readBytes));
  await startGanesha(site, keytab);
  await site.gateway({ listen: ports.cfs, keytab, shares: [{ name: "/ganesha", directory, sec: "krb5p" }] });
  // The client must be in the network of the servers.
  process.stdout.write(await site.must(process.execPath, ...scriptArguments(import.meta.filename, [seconds, join(directory, "data")])));
}

const [duration = "2", file] = process.argv.slice(2);
await (file === undefined ? compare(duration) : measure(Number(duration), file));
