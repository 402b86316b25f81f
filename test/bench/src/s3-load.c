/*
 * Puts load on an S3 server, or the same load on a directory:
 *
 *     s3-load PORT|DIRECTORY PREFIX BYTES CLIENTS SECONDS
 *
 * Each client has one connection to 127.0.0.1 and one request at a time. It puts new objects into
 * the bucket "bench" for SECONDS, and then gets them in turn for as long. It prints a line for
 * both: the objects per second, and the ms of the slowest object. Requests are signed with the key
 * in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and bodies are not. With BYTES of 0 it makes the
 * bucket. An object of more than 5 GiB, which no PUT can hold, goes in parts of 1 GiB.
 */
#define _GNU_SOURCE
#define OPENSSL_SUPPRESS_DEPRECATED
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <openssl/sha.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

enum { BLOCK_BYTES = 1 << 18, CLIENTS_MAX = 64, HEAD_BYTES = 8192 };

struct client {
  pthread_t thread;
  int number, socket;
  long put_count, done_count;
  double longest_seconds;
  char answer[HEAD_BYTES];
  uint64_t block[BLOCK_BYTES / 8];
};

static const char *directory, *prefix, *access_key;
static char moment[17], scope[64];
static unsigned char signing_key[32];
static long size_bytes;
static int port, is_put;
static double end_seconds;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static long least(long a, long b) { return a < b ? a : b; }

/* OpenSSL's own HMAC looks its algorithm up for each call, which costs more than the request. */
static void hmac(const void *key, size_t key_bytes, const void *text, size_t text_bytes, unsigned char out[32]) {
  for (int is_outer = 0; is_outer < 2; is_outer++) {
    unsigned char pad[64] = {0}, digest[32];
    SHA256_CTX hash;
    memcpy(pad, key, key_bytes);
    for (int at = 0; at < 64; at++) pad[at] ^= is_outer ? 0x5c : 0x36;
    SHA256_Init(&hash);
    SHA256_Update(&hash, pad, 64);
    SHA256_Update(&hash, is_outer ? out : text, is_outer ? 32 : text_bytes);
    SHA256_Final(digest, &hash);
    memcpy(out, digest, 32);
  }
}

static char *hex(const unsigned char digest[32], char out[65]) {
  for (int at = 0; at < 64; at++) out[at] = "0123456789abcdef"[digest[at / 2] >> (at % 2 ? 0 : 4) & 15];
  out[64] = 0;
  return out;
}

static void derive_key(void) {
  const char *secret = getenv("AWS_SECRET_ACCESS_KEY");
  if (!(access_key = getenv("AWS_ACCESS_KEY_ID")) || !secret || strlen(secret) > 60) errx(1, "set a key, with a secret of 60 bytes at most");
  strftime(moment, sizeof moment, "%Y%m%dT%H%M%SZ", gmtime(&(time_t){time(NULL)}));
  sprintf(scope, "%.8s/us-east-1/s3/aws4_request", moment);
  char key[65], parts[64];
  size_t key_bytes = sprintf(key, "AWS4%s", secret);
  for (char *part = strtok(strcpy(parts, scope), "/"); part; part = strtok(NULL, "/"), key_bytes = 32) {
    hmac(key, key_bytes, part, strlen(part), signing_key);
    memcpy(key, signing_key, 32);
  }
}

static void send_head(int socket, const char *method, const char *path, const char *query, long body_bytes) {
  const char *names = "host;x-amz-content-sha256;x-amz-date";
  char text[HEAD_BYTES], digits[65];
  unsigned char digest[32];
  SHA256_CTX hash;
  SHA256_Init(&hash);
  int length = sprintf(text, "%s\n%s\n%s\nhost:127.0.0.1:%d\nx-amz-content-sha256:UNSIGNED-PAYLOAD\nx-amz-date:%s\n\n%s\nUNSIGNED-PAYLOAD",
                       method, path, query, port, moment, names);
  SHA256_Update(&hash, text, length);
  SHA256_Final(digest, &hash);
  length = sprintf(text, "AWS4-HMAC-SHA256\n%s\n%s\n%s", moment, scope, hex(digest, digits));
  hmac(signing_key, 32, text, length, digest);
  length = sprintf(text,
                   "%s %s%s%s HTTP/1.1\r\nHost: 127.0.0.1:%d\r\nx-amz-content-sha256: UNSIGNED-PAYLOAD\r\nx-amz-date: %s\r\n"
                   "Authorization: AWS4-HMAC-SHA256 Credential=%.128s/%s, SignedHeaders=%s, Signature=%s\r\n",
                   method, path, *query ? "?" : "", query, port, moment, access_key, scope, names, hex(digest, digits));
  length += sprintf(text + length, is_put ? "Content-Length: %ld\r\n\r\n" : "\r\n", body_bytes);
  if (send(socket, text, length, body_bytes > 0 ? MSG_MORE : 0) != length) err(1, "%s", path);
}

/* No two blocks are alike, so nobody gains by compression or by finding duplicates. */
static void write_body(struct client *client, int file, long left) {
  for (; left > 0; left -= BLOCK_BYTES) {
    long length = least(left, BLOCK_BYTES);
    uint64_t step = client->block[0] | 1;
    for (long at = 0; at < length / 8; at++) client->block[at] += step;
    if (write(file, client->block, length) != length) err(1, "write");
  }
}

static void read_body(struct client *client, int file, long left) {
  for (long count; left > 0; left -= count)
    if ((count = read(file, client->block, least(left, BLOCK_BYTES))) <= 0) errx(1, "a body lacks %ld bytes", left);
}

/* Keeps the head, and the first bytes of the body. */
static void read_answer(struct client *client, const char *path) {
  char *head = client->answer, *end = NULL;
  long length = 0, body_bytes = 0;
  while (!end || (is_put && head + length < end + 4 + body_bytes)) {
    long count = read(client->socket, head + length, HEAD_BYTES - 1 - length);
    if (count <= 0) errx(1, "%s has no answer", path);
    head[length += count] = 0;
    end = strstr(head, "\r\n\r\n");
    const char *field = end ? strcasestr(head, "\r\ncontent-length:") : NULL;
    body_bytes = field ? atol(field + 17) : -1;
  }
  if (atoi(head + 9) != 200 || body_bytes < 0 || (!is_put && body_bytes != size_bytes)) errx(1, "%s: %s", path, head);
  read_body(client, client->socket, body_bytes - (head + length - (end + 4)));
}

static void ask(struct client *client, const char *method, const char *path, const char *query, long body_bytes) {
  send_head(client->socket, method, path, query, body_bytes);
  write_body(client, client->socket, body_bytes);
  read_answer(client, path);
}

static void find_in_answer(const struct client *client, const char *before, char out[128]) {
  const char *found = strcasestr(client->answer, before);
  if (!found || sscanf(found + strlen(before), "%127[^<\r]", out) != 1) errx(1, "no %s in %s", before, client->answer);
}

static void put_in_parts(struct client *client, const char *path) {
  char id[128], etag[128], query[256], *list;
  size_t list_bytes;
  FILE *parts = open_memstream(&list, &list_bytes);
  ask(client, "POST", path, "uploads=", 0);
  find_in_answer(client, "<UploadId>", id);
  fputs("<CompleteMultipartUpload>", parts);
  for (long number = 1, left = size_bytes; left > 0; number++, left -= 1 << 30) {
    sprintf(query, "partNumber=%ld&uploadId=%s", number, id);
    ask(client, "PUT", path, query, least(left, 1 << 30));
    find_in_answer(client, "\netag: ", etag);
    fprintf(parts, "<Part><PartNumber>%ld</PartNumber><ETag>%s</ETag></Part>", number, etag);
  }
  fputs("</CompleteMultipartUpload>", parts);
  fclose(parts);
  send_head(client->socket, "POST", path, strstr(query, "uploadId"), list_bytes);
  if (write(client->socket, list, list_bytes) != (long)list_bytes) err(1, "%s", path);
  read_answer(client, path);
  free(list);
}

static void use_object(struct client *client, const char *path) {
  if (!is_put) ask(client, "GET", path, "", 0);
  else if (size_bytes <= 5L << 30) ask(client, "PUT", path, "", size_bytes);
  else put_in_parts(client, path);
}

/* The kernel forgets each file, so that reads go to the file system. */
static void use_file(struct client *client, const char *path) {
  int file = open(path, is_put ? O_WRONLY | O_CREAT | O_EXCL : O_RDONLY, 0644);
  if (file < 0) err(1, "%s", path);
  if (is_put) write_body(client, file, size_bytes);
  else read_body(client, file, size_bytes);
  if ((is_put && fsync(file) != 0) || posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED) != 0 || close(file) != 0) err(1, "%s", path);
}

static int connected(void) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  int made = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(made, (struct sockaddr *)&address, sizeof address) != 0) err(1, "port %d", port);
  setsockopt(made, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  return made;
}

static void *work(void *argument) {
  struct client *client = argument;
  char path[1024];
  client->done_count = 0;
  client->longest_seconds = 0;
  if (!directory) client->socket = connected();
  double last_seconds = now();
  do {
    long index = is_put ? client->put_count++ : client->done_count % client->put_count;
    snprintf(path, sizeof path, "%s/%s-%d-%ld", directory ? directory : "/bench", prefix, client->number, index);
    (directory ? use_file : use_object)(client, path);
    client->done_count++;
    double took_seconds = now() - last_seconds;
    if (took_seconds > client->longest_seconds) client->longest_seconds = took_seconds;
    last_seconds += took_seconds;
  } while (last_seconds < end_seconds);
  if (!directory) close(client->socket);
  return NULL;
}

int main(int count, char **words) {
  static struct client clients[CLIENTS_MAX];
  int client_count = count == 6 ? atoi(words[4]) : 0;
  if (client_count < 1 || client_count > CLIENTS_MAX) errx(2, "usage: s3-load PORT|DIRECTORY PREFIX BYTES CLIENTS SECONDS");
  if ((port = atoi(words[1])) == 0) directory = words[1];
  else derive_key();
  prefix = words[2];
  if ((size_bytes = atol(words[3])) == 0) {
    is_put = 1;
    clients->socket = connected();
    use_object(clients, "/bench");
    return 0;
  }
  for (int at = 0; at < client_count; at++) {
    clients[at].number = at;
    if (getrandom(clients[at].block, BLOCK_BYTES, 0) != BLOCK_BYTES) err(1, "getrandom");
  }
  for (is_put = 1; is_put >= 0; is_put--) {
    double begin_seconds = now(), done_count = 0, longest_seconds = 0;
    end_seconds = begin_seconds + atof(words[5]);
    for (int at = 0; at < client_count; at++) pthread_create(&clients[at].thread, NULL, work, &clients[at]);
    for (int at = 0; at < client_count; at++) {
      pthread_join(clients[at].thread, NULL);
      done_count += clients[at].done_count;
      if (clients[at].longest_seconds > longest_seconds) longest_seconds = clients[at].longest_seconds;
    }
    printf("%f %f\n", done_count / (now() - begin_seconds), longest_seconds * 1e3);
    fflush(stdout);
  }
}
