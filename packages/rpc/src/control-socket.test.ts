import { linkSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { askJson, isNobodyThere, listenOn } from "./control-socket.ts";

test("a dead socket is replaced, and a living one or a file is not", async () => {
  const directory = mkdtempSync(`${tmpdir()}/cfs-control-`);
  const [first, path, file] = [`${directory}/first`, `${directory}/socket`, `${directory}/file`];
  const server = createServer(
    (asked, answer) => void text(asked).then((body) => answer.end(JSON.stringify([asked.method, asked.url, body]))),
  );
  onTestFinished(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  const signal = AbortSignal.timeout(60_000);
  await listenOn(server, { path: first });
  linkSync(first, path);
  await new Promise((resolve) => server.close(resolve));
  for (const dead of [first, path]) expect(await askJson({ path: dead }, "/", signal).catch(isNobodyThere)).toBe(true);
  await listenOn(server, { path });
  writeFileSync(file, "");
  for (const taken of [path, file]) await expect(listenOn(createServer(), { path: taken })).rejects.toThrow("EADDRINUSE");
  await expect(listenOn(createServer(), { path: path.padEnd(108, "x") })).rejects.toThrow("107 bytes");
  expect(await askJson({ path }, "/a", signal)).toEqual(["GET", "/a", ""]);
  expect(await askJson({ path }, "/b", signal, { c: 1 })).toEqual(["POST", "/b", '{"c":1}']);
});
