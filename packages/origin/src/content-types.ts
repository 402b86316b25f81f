/** The type of a new object, by the end of its name. A browser shows no page without it. */

export const unknownType = "application/octet-stream";

const endingsByType = {
  "application/gzip": "gz tgz",
  "application/json": "json map",
  "application/pdf": "pdf",
  "application/wasm": "wasm",
  "application/x-tar": "tar",
  "application/xml": "xml",
  "application/yaml": "yaml yml",
  "application/zip": "zip",
  "audio/mpeg": "mp3",
  "audio/wav": "wav",
  "font/woff": "woff",
  "font/woff2": "woff2",
  "image/avif": "avif",
  "image/gif": "gif",
  "image/jpeg": "jpg jpeg",
  "image/png": "png",
  "image/svg+xml": "svg",
  "image/tiff": "tif tiff",
  "image/vnd.microsoft.icon": "ico",
  "image/webp": "webp",
  "text/css": "css",
  "text/csv": "csv",
  "text/html": "html htm",
  "text/javascript": "js mjs",
  "text/markdown": "md",
  "text/plain": "txt log",
  "video/mp4": "mp4",
  "video/webm": "webm",
};
const typeByEnding = new Map(
  Object.entries(endingsByType).flatMap(([type, endings]) => endings.split(" ").map((ending) => [ending, type])),
);

export function contentTypeOf(key: string): string {
  return typeByEnding.get(/\.(\w+)$/.exec(key)?.[1]?.toLowerCase() ?? "") ?? unknownType;
}
