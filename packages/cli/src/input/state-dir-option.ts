/** `--state-dir` of `cfs csi node` and `cfs csi keeper`. */
import { resolve } from "node:path";
import { Option } from "commander";
import { flag, parsePath } from "./parse.ts";

export interface StateDirFlags {
  readonly stateDir: string;
}

export function stateDirOption(): Option {
  return new Option("--state-dir <directory>", "the directory of this machine that the node and the keeper share")
    .argParser(flag((text) => resolve(parsePath(text))))
    .makeOptionMandatory();
}
