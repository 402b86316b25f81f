import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import fc from "fast-check";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { typedPath } from "./typed-paths.ts";
import { UsageError } from "./typed-values.ts";

let [base, home] = ["", ""];
beforeEach(() => {
  base = mkdtempSync(join(tmpdir(), "cfs-paths-"));
  home = join(base, "home");
  vi.stubEnv("HOME", home);
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(base, { recursive: true });
});

const names = fc.array(fc.constantFrom("a", "~", "~b", " c ", "ü", "2024.10", "$HOME", "-", "d\n"), { minLength: 1, maxLength: 4 });

test("only a leading ~ is the home, and every other character stays", () => {
  fc.assert(
    fc.property(names, fc.constantFrom("/", "./", "x", "../"), (parts, start) => {
      const rest = parts.join("/");
      expect([typedPath(`~/${rest}`, base), typedPath(start + rest, base)]).toEqual([join(home, rest), start + rest]);
    }),
  );
});

test("any text is a UsageError, or a path that the kernel takes", () => {
  const unit = fc.constantFrom("~", "/", "a", " ", "\0", "ü".repeat(1100));
  fc.assert(
    fc.property(fc.string({ unit, maxLength: 5 }), (text) => {
      let isSound: boolean;
      try {
        const path = typedPath(text, base);
        isSound = path !== "" && !path.includes("\0") && Buffer.byteLength(path) < 4096 && !/^~a*\//.test(path);
      } catch (reason) {
        isSound = reason instanceof UsageError;
      }
      expect(isSound).toBe(true);
    }),
  );
});

test("~ never leads away from what lies in a directory called ~", () => {
  fc.assert(
    fc.property(names, fc.constantFrom("file", "drive", "empty"), (parts, kind) => {
      const text = `~/${parts.join("/")}`;
      const old = resolve(base, text);
      rmSync(join(base, "~"), { recursive: true, force: true });
      mkdirSync(kind === "file" ? resolve(old, "..") : old, { recursive: true });
      if (kind !== "empty") writeFileSync(kind === "file" ? old : join(old, "identity.json"), "");
      let read: string;
      try {
        read = typedPath(text, base);
      } catch (reason) {
        read = (reason as UsageError).message;
      }
      expect(read).toContain(kind === "empty" ? join(home, ...parts) : `${old}, which holds data`);
      expect(read.includes("holds data")).toBe(kind !== "empty");
    }),
  );
});

test("a link from the old place to the new one is no conflict", () => {
  mkdirSync(join(home, "drive/state"), { recursive: true });
  symlinkSync(home, join(base, "~"));
  expect(typedPath("~/drive", base)).toBe(join(home, "drive"));
});

test("a URL of Python is no path", () => {
  expect(() => typedPath("cfs://node1:9400/a", base)).toThrow("give the host to --server");
});
