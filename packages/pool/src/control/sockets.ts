/**
 * A control socket beside each content file, so that one is left when drives fail. Only its owner
 * may use it.
 */
import { once } from "node:events";
import { chmodSync } from "node:fs";
import { lstat, rm } from "node:fs/promises";
import { createServer, type Socket } from "node:net";
import { CfsError, Serial } from "@cfs/core";
import type { Store } from "../store.ts";
import { type Answer, errorEvent, type Event, parseRequest, type Report, type Request, socketAddress, wordsOf } from "./messages.ts";

/** `signal` aborts when the client has gone. */
export type Handler = (request: Request, report: (event: Report) => void, signal: AbortSignal) => Promise<Answer>;

const lineBytesMax = 16_384;

export class ControlSockets {
  readonly #store: Store;
  readonly #handle: Handler;
  readonly #open = new Map<string, Disposable>();
  readonly #answers = new Set<Promise<void>>();
  readonly #serial = new Serial();
  #isClosed = false;

  constructor(store: Store, handle: Handler) {
    this.#store = store;
    this.#handle = handle;
  }

  /** Follows the content files as drives come and go. The caller holds the locks of the pool. */
  update(): Promise<void> {
    return this.#serial.run(async () => {
      const { content, drives, logger } = this.#store;
      const wanted = this.#isClosed ? [] : content.files.map(({ path }) => path).filter((path) => !drives.isOnMissingDrive(path));
      for (const [path, socket] of this.#open) {
        if (wanted.includes(path) && (await lstat(`${path}.ctrl`).catch(() => null)) !== null) continue;
        socket[Symbol.dispose]();
        this.#open.delete(path);
      }
      for (const path of wanted.filter((one) => !this.#open.has(one)))
        await this.#listen(path).catch((reason: unknown) =>
          logger.debug("no control socket", { path, reason: CfsError.from(reason).text }),
        );
    });
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.update();
  }

  async whenAnswered(): Promise<void> {
    await Promise.all(this.#answers);
  }

  async #listen(contentPath: string): Promise<void> {
    using stack = new DisposableStack();
    const { path } = stack.use(socketAddress(contentPath));
    await rm(path, { force: true });
    const server = createServer({ allowHalfOpen: true }, (socket) => this.#accept(socket));
    await once(server.listen(path), "listening");
    stack.defer(() => server.close());
    chmodSync(path, 0o600);
    this.#open.set(contentPath, stack.move());
  }

  #accept(socket: Socket): void {
    let text = "";
    const begin = (): void => {
      socket.removeAllListeners("data").off("end", begin);
      const answer: Promise<void> = this.#answer(socket, text.split("\n")[0] as string).finally(() => this.#answers.delete(answer));
      this.#answers.add(answer);
    };
    socket.on("error", () => socket.destroy()).on("end", begin);
    socket.setEncoding("utf8").on("data", (chunk: string) => {
      text += chunk;
      if (text.includes("\n") || text.length > lineBytesMax) begin();
    });
  }

  async #answer(socket: Socket, line: string): Promise<void> {
    const isJson = line.startsWith("{");
    const send = (event: Event): void => {
      if (socket.writable && (event.type !== "progress" || !socket.writableNeedDrain))
        socket.write(`${isJson ? JSON.stringify(event) : wordsOf(event)}\n`);
    };
    const gone = new AbortController();
    // Programs like socat close soon after their request, and still want the work done.
    if (isJson) for (const name of ["end", "close"]) socket.on(name, () => gone.abort());
    try {
      send(await this.#handle(parseRequest(line), send, gone.signal));
    } catch (reason) {
      send(errorEvent(reason));
    }
    socket.destroySoon();
  }
}
