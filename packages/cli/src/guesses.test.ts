/** No line here reaches a server: it asks for help, is wrong, or names a port that is closed. */
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { guessesFor, onlyLooks } from "./guesses.ts";
import { peerWords } from "./peer-words.ts";
import { commandTree, runCli } from "./program.ts";
import { everyCommand, memoryUi } from "./testing.ts";

const program = await commandTree();
const all = everyCommand(program).slice(1);
const paths = new Set(all.map(({ path }) => path));

async function cfs(line: string): Promise<{ code: number; text: string }> {
  const memory = memoryUi({});
  const code = await runCli(line.split(" "), memory.parts);
  return { code, text: memory.outText() + memory.errText() };
}

function guessed(line: string): string[] {
  return guessesFor(program, line.split(" "), 0).map(({ path }) => path.join(" "));
}

test.each(["--help", "admin --help"])("%s has each command in a group, and the daily ones first", async (line) => {
  const { text } = await cfs(line);
  expect(text).toMatch(/this help.*\n\nEvery day:\n {2}status /);
  expect(text).not.toContain("Other commands:");
  const group = program.commands.find((one) => line.startsWith(one.name())) ?? program;
  for (const child of group.commands) expect(text).toContain(`\n  ${child.name()} `);
});

test("each recipe of the help is a command with these flags", async () => {
  const recipes = [...((await cfs("--help")).text.split("How to:")[1] ?? "").matchAll(/ {2}cfs ([a-z ]+?) ((?:--|[A-Z]).*)/g)];
  expect(recipes).toHaveLength(8);
  for (const [line, path, rest = ""] of recipes) {
    const flags = all.find((one) => one.path === path)?.command.options.map(({ long }) => long);
    expect(flags, line).toEqual(expect.arrayContaining([...(rest.match(/--[a-z-]+/g) ?? [])]));
  }
});

test("each command is found without its first word, behind admin, and with its last words swapped", () => {
  expect(all.length).toBeGreaterThan(200);
  for (const { path } of all) {
    const words = path.split(" ");
    const swapped = [...words.slice(0, -2), ...words.slice(-2).reverse()].join(" ");
    const moved = /^(?:admin|gateway) /.test(path) ? words.slice(1).join(" ") : `admin ${path}`;
    for (const line of [moved, swapped].filter((one) => !paths.has(one) && path !== "admin")) expect(guessed(line), line).toContain(path);
  }
});

test("each meaning of a peer's word is a command, or a word of one", () => {
  for (const [word, meanings] of peerWords) {
    for (const meaning of meanings.filter((one) => one !== "")) {
      const [names = "", flag] = meaning.split(/ (?=--)/);
      const isMeant = ({ path, command }: (typeof all)[number]): boolean =>
        ` ${path}`.endsWith(` ${names}`) && (flag === undefined || command.options.some(({ long }) => long === flag.split(" ")[0]));
      expect(all.some(isMeant), `${word}: ${meaning}`).toBe(true);
    }
  }
});

test.each([
  ["snapshot", "cfs admin snapshot create|list|"],
  ["bucket", "cfs admin bucket list|create|"],
  ["disk", "cfs admin drive list|"],
  ["admin user add bob", "cfs admin key create"],
  ["admin doctor", "cfs doctor"],
  ["share bucket photos", "cfs admin bucket set BUCKET --access public"],
  ["admin bucket set photos --public", "cfs admin bucket set photos --access public"],
  ["schedule snapshots", "cfs admin snapshot schedule /data --every"],
  ["admin snapshot create /a --every 1h", "cfs admin snapshot schedule /data --every"],
  ["undelete a", "cfs trash restore PATH"],
  ["admin restore a", "trash restore PATH"],
  ["quota set /a 10G", "cfs admin quota set /projects/a --bytes"],
  ["mail add a@example.org", "cfs admin notify add ops --mail"],
  ["set quota=10M /a", "cfs policy set PATH SETTINGS"],
  ["policy set quota=10M /a", "the directory comes before its settings"],
  ["admin snapshot restore one /a/file", "--path <path>"],
  ["admin snapshot create /a one", "such as --name <name>"],
  ["admin snapshot schedule /a hourly", "--every hourly"],
  ["mount 127.0.0.1:1 /a", "--server <addresses>"],
  ["admin tier evict /a", "setfattr -n user.cfs.tier -v s3 DIR; there are: status, set, flush"],
  ["disks replace 1 /new", "cfs admin drive replace DRIVE DIR"],
])("cfs %s leads to %s", async (line, hint) => {
  expect(await cfs(line)).toEqual({ code: 2, text: expect.stringContaining(hint) as unknown });
});

test("a guess that only looks runs, and says what it is", async () => {
  const server = `127.0.0.1:${await freePort()}`;
  for (const line of ["df", "df -h", "free -h"])
    expect(await cfs(`${line} --server ${server}`), line).toEqual({
      code: 1,
      text: expect.stringMatching(/^cfs: this is: cfs admin space\ncfs: UNREACHABLE/) as unknown,
    });
  expect(JSON.parse((await cfs(`disk list --json --server ${server}`)).text)).toMatchObject({ error: { code: "UNREACHABLE" } });
  for (const line of ["help snapshot create", "snapshots create --help", "admin help snapshot create"])
    expect((await cfs(line)).text).toMatch(/^Usage: cfs admin snapshot create /);
});

test("a guess that changes something never runs", async () => {
  const server = `127.0.0.1:${await freePort()}`;
  for (const line of ["snapshot delete a", "disk rm 1", "rb photos", "rmr /a", "stop", "rollback a"])
    expect(await cfs(`${line} --server ${server}`), line).toEqual({ code: 2, text: expect.stringContaining("use: cfs admin") as unknown });
  const running = all.filter(({ command }) => onlyLooks({ command, path: [], wordCount: 1, flags: "" }));
  const flags = running.flatMap(({ path, command }) => command.options.map(({ long }) => `${path} ${long}`));
  expect(running.length).toBeGreaterThan(30);
  expect(flags.filter((flag) => /--(?:force|yes|delete|remove|repair|reset|prune|stop)$/.test(flag))).toEqual([]);
});
