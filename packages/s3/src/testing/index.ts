/** What the system tests need to talk to a gateway. */
export { sendWire, wireRequest } from "./signed-requests.ts";
export type { Credentials, RawRequest, RawResponse } from "./signed-requests.ts";
