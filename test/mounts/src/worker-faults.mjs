// Loaded into all processes of a mount. Files in the folder $FAULTS make its worker die.
import { existsSync, readFileSync, rmSync } from "node:fs";

const die = () => process.kill(process.pid, "SIGKILL");
const path = (name) => `${process.env.FAULTS}/${name}`;
const cause = process.env.CFS_WORKER_CAUSE;

if (process.argv.includes("--check")) {
  if (existsSync(path("check"))) throw new Error("this release is broken");
} else if (cause !== undefined) {
  if (cause === "upgrade" && existsSync(path("start"))) process.exit(7);

  // A name that no worker survives.
  const { toString } = Buffer.prototype;
  Buffer.prototype.toString = function (...words) {
    const text = toString.apply(this, words);
    if (text === "poison") process.exit(9);
    return text;
  };

  // The kept changes take a command with atomic stores: word 4 ends the records, word 2 says that
  // there are some. Beyond the header, a multiple of 5,000 is the new length of a write.
  const { store } = Atomics;
  Atomics.store = (words, index, value) => {
    const isCommit = (index === 4 && words[2] === 1) || (index === 2 && value === 1) || (index > 1024 && value % 5000 === 0 && value > 0);
    if (!isCommit || !existsSync(path("commit"))) return store(words, index, value);
    const when = readFileSync(path("commit"), "utf8");
    rmSync(path("commit"));
    if (when === "after") store(words, index, value);
    return die();
  };
}
