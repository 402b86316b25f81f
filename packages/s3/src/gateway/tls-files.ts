/** The certificate of the gateway, in two files that another program may renew. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { CfsError, readSmallFile, shownText } from "@cfs/core";

export interface TlsPaths {
  readonly certificatePath: string;
  readonly keyPath: string;
}

export interface TlsPair {
  readonly cert: Buffer;
  readonly key: Buffer;
}

/** Throws unless both files can be read and belong together. No error shows their content. */
export function readTlsFiles({ certificatePath, keyPath }: TlsPaths): TlsPair {
  try {
    const pair = { cert: readSmallFile(certificatePath, "a certificate"), key: readSmallFile(keyPath, "a key") };
    if (!new X509Certificate(pair.cert).checkPrivateKey(createPrivateKey(pair.key))) throw new Error("the key is of another certificate");
    return pair;
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    throw new CfsError("INVALID", `HTTPS cannot use ${shownText(certificatePath)} and ${shownText(keyPath)}: ${why}`, {
      details: { next: "name a chain of certificates and its key, both as PEM and without a passphrase" },
    });
  }
}
