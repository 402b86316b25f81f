/**
 * A program that keeps files open and locked for a test. The test's own process cannot, because it
 * would hang at the start of a child while a mount is silent.
 */
import { spawn } from "node:child_process";
import type { ChildProcessByStdio } from "node:child_process";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";

const script = `
import errno, fcntl, os, sys
def put(path, text):
    with open(path, "w") as file: file.write(text)
for line in sys.stdin:
    try:
        exec(line)
        print("ok", flush=True)
    except OSError as error:
        print(errno.errorcode[error.errno], flush=True)
`;

export class Python implements Disposable {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #answers: AsyncIterator<string>;
  readonly #ready: Promise<unknown>;

  constructor(directory: string, env: NodeJS.ProcessEnv) {
    this.#child = spawn("python3", ["-c", script], { env, stdio: ["pipe", "pipe", "inherit"] });
    this.#answers = createInterface(this.#child.stdout)[Symbol.asyncIterator]();
    this.#child.stdin.write(`os.chdir("${directory}")\n`);
    this.#ready = this.#answers.next();
  }

  /** Runs one line. Returns "ok", or the name of the errno. */
  async run(line: string): Promise<string> {
    await this.#ready;
    this.#child.stdin.write(`${line}\n`);
    return String((await this.#answers.next()).value);
  }

  async must(line: string): Promise<void> {
    const answer = await this.run(line);
    if (answer !== "ok") throw new Error(`${line}: ${answer}`);
  }

  [Symbol.dispose](): void {
    this.#child.kill("SIGKILL");
  }
}
