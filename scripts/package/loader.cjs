/**
 * Runs the bundled program of a package from program.pack, which pack-file.ts describes.
 *
 * Invariant: a process opens the pack once and keeps it open, and its threads use that descriptor.
 * So code that it loads late is of its own release, also after an upgrade has replaced the file.
 * An old process can get this file from a newer release, so a change must still read older packs.
 */
// oxlint-disable typescript/no-require-imports -- CommonJS starts faster than a module.
"use strict";
const { openSync, readSync } = require("node:fs");
const { pathToFileURL } = require("node:url");
const { debuglog } = require("node:util");
const { Script } = require("node:vm");
const { getEnvironmentData, setEnvironmentData } = require("node:worker_threads");

const fd = getEnvironmentData("cfs.pack") ?? openSync(`${__dirname}/program.pack`, "r");
setEnvironmentData("cfs.pack", fd);

function read(offset, sizeBytes) {
  const bytes = Buffer.allocUnsafeSlow(sizeBytes);
  if (readSync(fd, bytes, 0, sizeBytes, offset) === sizeBytes) return bytes;
  throw new Error(`${__dirname}/program.pack is damaged; install cfs again`);
}

const indexBytes = read(0, 4).readUInt32LE();
const { chunks, entries } = JSON.parse(read(4, indexBytes).toString());
const part = ([offset, sizeBytes]) => read(4 + indexBytes + offset, sizeBytes);
const rootUrl = pathToFileURL(`${__dirname}/`).href;
const debug = debuglog("cfs");
const modules = new Map();

function load(name) {
  if (modules.has(name)) return modules.get(name).exports;
  const { code, cache } = chunks[name];
  const script = new Script(part(code).toString(), { filename: `cfs:${name}`, cachedData: part(cache) });
  debug("%s: code cache %s", name, script.cachedDataRejected ? "rejected" : "used");
  const loaded = { exports: {} };
  modules.set(name, loaded);
  try {
    script.runInThisContext()(loaded.exports, (id) => (id.startsWith("./") ? load(id.slice(2)) : require(id)), loaded, rootUrl);
  } catch (reason) {
    modules.delete(name);
    throw reason;
  }
  return loaded.exports;
}

const lineTables = new Map();

/** Tables are read when a stack is shown. `--enable-source-maps` would read them at each start. */
function sourcePlace(place, name, line, column) {
  if (!(name in chunks)) return place;
  if (!lineTables.has(name)) lineTables.set(name, part(chunks[name].lines).toString().split("\n"));
  const table = lineTables.get(name);
  const found = JSON.parse(table[line] ?? "[]").findLast(([fromColumn], index) => index === 0 || fromColumn < column);
  return found === undefined ? place : `${JSON.parse(table[0])[found[1]]}:${found[2]}`;
}

const plainStack = Error.prepareStackTrace;
Error.prepareStackTrace = (error, frames) => {
  const stack = plainStack(error, frames);
  try {
    return stack.replaceAll(/cfs:([\w.-]+\.js):(\d+):(\d+)/g, sourcePlace);
  } catch {
    // A disk that cannot be read must not hide the error that is being reported.
    return stack;
  }
};

/** Runs the entry point that has this path in a checkout. */
module.exports = (path) => load(entries[path]);
