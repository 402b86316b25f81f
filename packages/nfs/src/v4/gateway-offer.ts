/**
 * What a gateway with --pnfs tells the others: JSON with the fields of `Offer` and "version": 1.
 * A reader skips an offer that it does not understand, so gateways of two releases can meet.
 */
import { isIP } from "node:net";

export interface Offer {
  /** For people. */
  readonly host: string;
  readonly port: number;
  /** Where it listens, each with the length of its network: "10.0.0.5/24". */
  readonly networks: readonly string[];
  /** The fingerprints of its shares. */
  readonly shares: readonly string[];
}

export const offerBytesMax: number = 64 << 10;
export const version = 1;

export function encodeOffer(offer: Offer): Uint8Array {
  return Buffer.from(JSON.stringify({ version, ...offer }));
}

function isTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((one) => typeof one === "string");
}

function isNetwork(text: string): boolean {
  const [, address = "", bits] = /^([\da-f.:]+)\/(\d{1,3})$/i.exec(text) ?? [];
  return isIP(address) !== 0 && Number(bits) <= (isIP(address) === 4 ? 32 : 128);
}

export function decodeOffer(bytes: Buffer): Offer | null {
  let fields: Record<string, unknown>;
  try {
    fields = { ...(JSON.parse(bytes.toString()) as object) };
  } catch {
    return null;
  }
  const { host, port, networks, shares } = fields;
  if (fields["version"] !== version || typeof host !== "string" || !isTexts(networks) || !isTexts(shares)) return null;
  const isPort = typeof port === "number" && Number.isInteger(port) && port > 0 && port < 65_536;
  return isPort && networks.every(isNetwork) ? { host, port, networks, shares } : null;
}
