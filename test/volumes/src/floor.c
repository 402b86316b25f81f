/*
 * The least that an NBD server can do, to show what a machine allows (docs/benchmarks.md). It
 * serves one client, and keeps nothing readable.
 *
 *     cc -O2 -o floor test/volumes/src/floor.c
 *     ./floor SOCKET file FILE        answers a write, then overwrites FILE (1 GiB) durably
 *     ./floor SOCKET nodes DIRECTORY  sends 1.5 times the bytes to six processes, which store them
 *
 * The second mode computes no chunks, hashes, checksums or parity, and has no log.
 */
#define _GNU_SOURCE
#include <endian.h>
#include <err.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

enum { node_count = 6, run_bytes = 4 << 20, command_write = 1, command_disconnect = 2 };

static char data[run_bytes] __attribute__((aligned(4096)));
static int nodes[node_count];

static int receive(int fd, void *target, size_t bytes) { return recv(fd, target, bytes, MSG_WAITALL) == (ssize_t)bytes; }

static void must(int holds, const char *what) {
  if (!holds) err(1, "%s", what);
}

static void store(int source, const char *directory) {
  int file = open(directory, O_TMPFILE | O_WRONLY | O_DIRECT, 0600);
  must(file >= 0 && fallocate(file, 0, 0, 256 << 20) == 0, directory);
  while (receive(source, data, run_bytes)) must(write(file, data, run_bytes) == run_bytes && fdatasync(file) == 0, "store");
  exit(0);
}

static void start_nodes(const char *directory) {
  for (int node = 0; node < node_count; node++) {
    int pair[2], bytes = run_bytes;
    must(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0, "socketpair");
    setsockopt(pair[0], SOL_SOCKET, SO_SNDBUFFORCE, &bytes, sizeof bytes);
    nodes[node] = pair[0];
    if (fork() == 0) {
      for (int other = 0; other <= node; other++) close(nodes[other]);
      store(pair[1], directory);
    }
    close(pair[1]);
  }
}

/* Greets in the old style: 1 GiB, with FLUSH. */
static int accept_client(const char *path) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  int listener = socket(AF_UNIX, SOCK_STREAM, 0);
  snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
  unlink(path);
  must(bind(listener, (struct sockaddr *)&address, sizeof address) == 0 && listen(listener, 1) == 0, path);
  for (;;) {
    uint64_t greeting[19] = {htobe64(0x4e42444d41474943), htobe64(0x420281861253), htobe64(1 << 30), htobe64(5ull << 32)};
    int client = accept(listener, NULL, NULL);
    uint8_t first[8];
    must(write(client, greeting, sizeof greeting) == sizeof greeting, "greeting");
    /* fio connects once only to learn the size. */
    if (recv(client, first, sizeof first, MSG_PEEK | MSG_WAITALL) == sizeof first && first[7] != command_disconnect) return client;
    close(client);
  }
}

int main(int count, char **arguments) {
  if (count != 4) errx(2, "usage: floor SOCKET file FILE, or floor SOCKET nodes DIRECTORY");
  int is_file = strcmp(arguments[2], "file") == 0;
  int file = is_file ? open(arguments[3], O_WRONLY | O_DIRECT | O_DSYNC) : 0;
  must(file >= 0, arguments[3]);
  if (!is_file) start_nodes(arguments[3]);
  int client = accept_client(arguments[1]);
  struct __attribute__((packed)) { uint32_t magic; uint16_t flags, type; uint64_t cookie, offset; uint32_t length; } request;
  while (receive(client, &request, sizeof request) && be16toh(request.type) != command_disconnect) {
    struct { uint32_t magic, error; uint64_t cookie; } reply = {htobe32(0x67446698), 0, request.cookie};
    ssize_t length = be16toh(request.type) == command_write ? be32toh(request.length) : 0;
    must(length <= run_bytes && (length == 0 || receive(client, data, length)), "request");
    must(write(client, &reply, sizeof reply) == sizeof reply, "reply");
    if (length > 0 && is_file) must(pwrite(file, data, length, be64toh(request.offset)) == length, "write");
    for (int node = 0; length > 0 && !is_file && node < node_count; node++)
      must(write(nodes[node], data + node % 4 * (length / 4), length / 4) == length / 4, "send");
  }
  for (int node = 0; !is_file && node < node_count; node++) close(nodes[node]);
  while (wait(NULL) > 0) continue;
}
