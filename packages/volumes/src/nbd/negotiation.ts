/**
 * The fixed newstyle negotiation: the client asks for TLS, for features and at last for an export.
 *
 * Invariant: a client learns nothing about the volumes before its certificate or user was accepted.
 */
import type { Socket } from "node:net";
import { CfsError } from "@cfs/core";
import { blockBytes } from "../backend.ts";
import type { ExportInfo, Exports, OpenExport } from "../exports.ts";
import { allocationContext, answer, exportFlag, handshakeFlag, infoType, magic, messageOf, option, payloadBytesMax } from "./protocol.ts";
import { peerLeft, readExactly } from "./read-exactly.ts";

export interface NegotiationParts {
  readonly exports: Pick<Exports, "names" | "info">;
  /** The caller of the negotiation closes what this opens. */
  readonly open: (exportName: string) => Promise<OpenExport>;
  /** Null where the gateway offers no TLS. `refusal` says why the client may not use volumes. */
  readonly startTls: (() => Promise<{ socket: Socket; refusal: CfsError | null }>) | null;
  /** Without TLS: why the client may not use volumes, or null. */
  readonly userRefusal: CfsError | null;
  readonly onRefused: (reason: CfsError) => void;
}

export interface Agreement {
  readonly socket: Socket;
  readonly opened: OpenExport;
  readonly isStructured: boolean;
  readonly hasBlockStatus: boolean;
}

const optionBytesMax = 64 << 10;

function number(value: number, lengthBytes: 2 | 4 | 8): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(value));
  return bytes.subarray(8 - lengthBytes);
}

class OptionData {
  #rest: Buffer;

  constructor(bytes: Buffer) {
    this.#rest = bytes;
  }

  take(lengthBytes: number): Buffer {
    if (lengthBytes > this.#rest.length) throw new CfsError("RANGE", "the option is too short");
    const taken = this.#rest.subarray(0, lengthBytes);
    this.#rest = this.#rest.subarray(lengthBytes);
    return taken;
  }

  text(): string {
    return this.take(this.take(4).readUInt32BE()).toString();
  }

  end(): void {
    if (this.#rest.length > 0) throw new CfsError("RANGE", "the option is too long");
  }
}

export class Negotiation {
  readonly #parts: NegotiationParts;
  #socket: Socket;
  #option = 0;
  #isSecured = false;
  #refusal: CfsError | null;
  #isStructured = false;
  /** The export for which the client has asked for block status. */
  #statusExport: string | null = null;

  constructor(parts: NegotiationParts, socket: Socket) {
    this.#parts = parts;
    this.#socket = socket;
    this.#refusal = parts.startTls === null ? parts.userRefusal : new CfsError("ACCESS_DENIED", "this gateway requires TLS; use nbds://");
  }

  async run(): Promise<Agreement> {
    const offered = handshakeFlag.fixedNewstyle | handshakeFlag.noZeroes;
    await this.#send(Buffer.from("NBDMAGICIHAVEOPT"), number(offered, 2));
    const flags = (await readExactly(this.#socket, 4)).readUInt32BE();
    if ((flags & ~offered) !== 0) throw new CfsError("INVALID", "the client does not speak NBD");
    for (;;) {
      const header = await readExactly(this.#socket, 16);
      if (header.toString("latin1", 0, 8) !== "IHAVEOPT" || header.readUInt32BE(12) > optionBytesMax)
        throw new CfsError("INVALID", "the client has sent a malformed option");
      this.#option = header.readUInt32BE(8);
      const data = await readExactly(this.#socket, header.readUInt32BE(12));
      if (this.#option === option.exportName) return this.#exportName(data.toString(), (flags & handshakeFlag.noZeroes) === 0);
      if (this.#option === option.abort) {
        await this.#answer(answer.ack);
        throw peerLeft();
      }
      if (this.#option === option.startTls && data.length === 0) await this.#startTls();
      else {
        const agreement = await this.#handle(new OptionData(data)).catch((reason: unknown) => this.#refuse(CfsError.from(reason)));
        if (agreement !== undefined) return agreement;
      }
    }
  }

  async #handle(data: OptionData): Promise<Agreement | void> {
    if (this.#refusal !== null) throw this.#refusal;
    switch (this.#option) {
      case option.list:
        data.end();
        for (const name of await this.#parts.exports.names()) await this.#answer(answer.server, number(name.length, 4), Buffer.from(name));
        return this.#answer(answer.ack);
      case option.structuredReply:
        data.end();
        this.#isStructured = true;
        return this.#answer(answer.ack);
      case option.info:
      case option.go:
        return this.#go(data);
      case option.listContexts:
      case option.setContexts:
        return this.#contexts(data);
      default:
        return this.#answer(this.#option === option.startTls ? answer.invalid : answer.unsupported);
    }
  }

  async #refuse(reason: CfsError): Promise<void> {
    const { code } = reason;
    if (code === "INTERRUPTED") throw reason;
    if (this.#option === option.go || reason === this.#refusal) this.#parts.onRefused(reason);
    const type = code === "RANGE" ? answer.invalid : code === "NOT_FOUND" || code === "INVALID" ? answer.unknown : answer.policy;
    const needsTls = reason === this.#refusal && this.#parts.startTls !== null && !this.#isSecured;
    await this.#answer(needsTls ? answer.tlsRequired : type, messageOf(reason));
  }

  async #startTls(): Promise<void> {
    const { startTls } = this.#parts;
    if (startTls === null) return this.#answer(answer.policy, Buffer.from("this gateway has no TLS on this socket"));
    if (this.#isSecured) return this.#answer(answer.invalid);
    await this.#answer(answer.ack);
    ({ socket: this.#socket, refusal: this.#refusal } = await startTls());
    this.#isSecured = true;
  }

  async #contexts(data: OptionData): Promise<void> {
    const isSet = this.#option === option.setContexts;
    if (isSet) this.#statusExport = null;
    if (isSet && !this.#isStructured) throw new CfsError("RANGE", "block status needs structured replies");
    const exportName = data.text();
    const queries: string[] = [];
    for (let count = data.take(4).readUInt32BE(); count > 0; count--) queries.push(data.text());
    data.end();
    if (queries.includes(allocationContext.name) || (!isSet && (queries.length === 0 || queries.includes("base:")))) {
      if (isSet) this.#statusExport = exportName;
      await this.#answer(answer.context, number(isSet ? allocationContext.id : 0, 4), Buffer.from(allocationContext.name));
    }
    await this.#answer(answer.ack);
  }

  async #go(data: OptionData): Promise<Agreement | void> {
    const exportName = data.text();
    data.take(2 * data.take(2).readUInt16BE());
    data.end();
    const agreement = this.#option === option.go ? await this.#agree(exportName) : undefined;
    await this.#answer(
      answer.info,
      number(infoType.export, 2),
      ...this.#describe(agreement?.opened ?? (await this.#parts.exports.info(exportName))),
    );
    await this.#answer(answer.info, number(infoType.blockSize, 2), number(1, 4), number(blockBytes, 4), number(payloadBytesMax, 4));
    await this.#answer(answer.ack);
    return agreement;
  }

  /** This old option has no way to report an error. */
  async #exportName(exportName: string, wantsZeroes: boolean): Promise<Agreement> {
    if (this.#refusal !== null) throw this.#refusal;
    const agreement = await this.#agree(exportName);
    await this.#send(...this.#describe(agreement.opened), Buffer.alloc(wantsZeroes ? 124 : 0));
    return agreement;
  }

  async #agree(exportName: string): Promise<Agreement> {
    const opened = await this.#parts.open(exportName);
    return { socket: this.#socket, opened, isStructured: this.#isStructured, hasBlockStatus: this.#statusExport === exportName };
  }

  #describe({ sizeBytes, isReadOnly, allowsManyConnections }: ExportInfo): Buffer[] {
    const { hasFlags, readOnly, flush, fua, trim, writeZeroes, fastZero, resize, dontFragment, multiConn } = exportFlag;
    const access = isReadOnly ? readOnly : fua | trim | writeZeroes | fastZero | resize;
    const flags = hasFlags | flush | access | (this.#isStructured ? dontFragment : 0) | (allowsManyConnections ? multiConn : 0);
    return [number(sizeBytes, 8), number(flags, 2)];
  }

  #answer(type: number, ...parts: Buffer[]): Promise<void> {
    const data = Buffer.concat(parts);
    return this.#send(number(magic.answer, 8), number(this.#option, 4), number(type, 4), number(data.length, 4), data);
  }

  /** Waits for the socket, so that a client that does not read cannot fill the memory. */
  #send(...parts: Buffer[]): Promise<void> {
    return new Promise(
      (resolve, reject) => void this.#socket.write(Buffer.concat(parts), (error) => (error ? reject(peerLeft()) : resolve())),
    );
  }
}
