/** An echo server that tests stop and kill. It takes its options as JSON, and reports its port. */
import type { TransportOptions } from "../transport-choice.ts";
import { plainPayloadPool } from "../transport.ts";
import { choose, serveEcho } from "./echo.ts";

process.on("disconnect", () => process.exit(0));
process.on("SIGTERM", () => process.send?.("SIGTERM"));
const { address } = await serveEcho(await choose(JSON.parse(process.argv[2] ?? "") as TransportOptions), plainPayloadPool);
process.send?.(address.port);
