/** Test equipment for the NBD gateway. */
export { command, commandFlag } from "../protocol.ts";
export { requestHeader, TestClient } from "./test-client.ts";
