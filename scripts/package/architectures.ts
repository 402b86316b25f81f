/** The processors that cfs is packaged for, and what each tool calls them. */
import { PackageProblem, tool } from "./tools.ts";

export interface Architecture {
  /** For Debian, OCI images and `--arch`. */
  readonly name: "amd64" | "arm64";
  /** For Node and npm. */
  readonly cpu: "x64" | "arm64";
  /** For the kernel, RPM, compilers and QEMU. */
  readonly machine: "x86_64" | "aarch64";
}

export const amd64: Architecture = { name: "amd64", cpu: "x64", machine: "x86_64" };
export const arm64: Architecture = { name: "arm64", cpu: "arm64", machine: "aarch64" };
export const ownArchitecture: Architecture = process.arch === "x64" ? amd64 : arm64;

/** What the value of `--arch` stands for. */
export function architecturesOf(value: string = ownArchitecture.name): Architecture[] {
  const found = [amd64, arm64].filter(({ name, cpu, machine }) => ["all", name, cpu, machine].includes(value));
  if (found.length === 0) throw new PackageProblem(`there is no architecture ${JSON.stringify(value)}; use amd64, arm64 or all`);
  if (ownArchitecture === arm64 && found.includes(amd64))
    throw new PackageProblem("an arm64 machine builds only for arm64; build on x86-64, which builds for both");
  return found;
}

export function rustTarget({ machine }: Architecture): string {
  return `${machine}-unknown-linux-gnu`;
}

/** The name of a program of GCC or binutils that works on files of the architecture. */
export function compilerTool(architecture: Architecture, name: "gcc" | "g++" | "strip"): string {
  return architecture === ownArchitecture ? name : `${architecture.machine}-linux-gnu-${name}`;
}

/** Runs a program of the architecture. QEMU takes the C library from the cross compiler. */
export function runOn(architecture: Architecture, program: string, args: readonly string[], input = ""): string {
  if (architecture === ownArchitecture) return tool(program, args, { input });
  const { machine } = architecture;
  return tool(`qemu-${machine}`, ["-L", `/usr/${machine}-linux-gnu`, program, ...args], { input });
}
