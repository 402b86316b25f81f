/*
 * Puts load on an NFSv3 server through libnfs: nfs-load URL STEP COUNT [CLIENTS [longest]]
 *
 * Each client is a process that sends one call at a time. The result is operations per second.
 * With "longest", the ms of the longest operation follow it. The last COMMIT counts as one.
 * "write" and "read" move blocks of 1 MiB; "small-read", "commit" and "create" move 4 KiB.
 * "log" prints how many blocks are committed until it is killed, and "verify" checks so many.
 */
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <nfsc/libnfs.h>

#ifdef WITHOUT_NFS
/* The same steps in a directory, for comparison. */
static int fd;
#define nfs_parse_url_dir(nfs, address) (&(struct nfs_url){.path = (char *)address})
#define nfs_mount(nfs, server, path) chdir(path)
/* With SYNCS_CREATES a new file is durable at once, as NFS demands. */
#define nfs_creat(nfs, name, mode, file) ((void)file, (fd = creat(name + 1, mode)) < 0 || (SYNCS_CREATES && fsync(fd) != 0))
#define nfs_open(nfs, name, flags, file) ((fd = open(name + 1, flags)) < 0)
#define nfs_unlink(nfs, name) unlink(name + 1)
#define nfs_fsync(nfs, file) fsync(fd)
#define nfs_close(nfs, file) (fsync(fd) | close(fd))
#define nfs_pread pread
#define nfs_pwrite pwrite
#define transfer(call, offset, length) (call(fd, block, length, offset) == length)
#elif defined LIBNFS_API_V2
#define transfer(call, offset, length) (call(nfs, file, block, length, offset) == length)
#else
#define transfer(call, offset, length) (call(nfs, file, offset, length, block) == length)
#endif
#define must(claim) ((claim) ? (void)0 : fail(#claim))

enum { LARGE = 1 << 20, SMALL = 4096, LOGGED = 100000 };
static struct nfs_context *nfs;
static struct nfsfh *file;
static uint32_t block[LARGE / 4];

static void fail(const char *claim) {
  fprintf(stderr, "not true: %s (%s)\n", claim, nfs_get_error(nfs));
  exit(1);
}

static void write_large(uint64_t index) {
  for (int at = 0; at < LARGE / 4; at += 1024) block[at] = index;
  must(transfer(nfs_pwrite, index * LARGE, LARGE));
}

static void read_large(uint64_t index) { must(transfer(nfs_pread, index * LARGE, LARGE) && block[1024] == index); }

static void read_small(uint64_t index) { must(transfer(nfs_pread, index * 7919 % 4096 * SMALL, SMALL)); }

static void commit(uint64_t index) { must(transfer(nfs_pwrite, index % 256 * SMALL, SMALL) && nfs_fsync(nfs, file) == 0); }

static void create(uint64_t index) {
  char name[64];
  sprintf(name, "/small-%d-%d", getpid(), (int)index);
  must(nfs_close(nfs, file) == 0 && nfs_creat(nfs, name, 0644, &file) == 0 && transfer(nfs_pwrite, 0, SMALL));
}

static void log_block(uint64_t index) {
  for (int at = 0; at < LOGGED / 4; at++) block[at] = index * LOGGED + at;
  must(transfer(nfs_pwrite, index * LOGGED, LOGGED));
  if (index % 3 != 0) return;
  must(nfs_fsync(nfs, file) == 0);
  dprintf(1, "%d\n", (int)index + 1);
}

static void verify(uint64_t index) {
  must(transfer(nfs_pread, index * LOGGED, LOGGED));
  for (int at = 0; at < LOGGED / 4; at++) must(block[at] == (uint32_t)(index * LOGGED + at));
}

static const struct step {
  const char *name, *file;
  int creates;
  void (*run)(uint64_t index);
} steps[] = {{"write", "large", 1, write_large}, {"read", "large", 0, read_large}, {"small-read", "large", 0, read_small},
             {"commit", "commit", 1, commit},    {"create", "first", 1, create},   {"log", "log", 1, log_block},
             {"verify", "log", 0, verify},       {NULL, NULL, 0, NULL}};

static double seconds(void) {
  struct timeval now;
  gettimeofday(&now, NULL);
  return now.tv_sec + now.tv_usec / 1e6;
}

/* Ends the operation that began at `*last`, and begins the next one. */
static void lap(double *last, double *longest) {
  double now = seconds();
  if (now - *last > *longest) *longest = now - *last;
  *last = now;
}

/* Returns the seconds of its longest operation. */
static double client(const char *address, const struct step *step, int count, int number) {
  nfs = nfs_init_context();
  struct nfs_url *url = nfs_parse_url_dir(nfs, address);
  must(url != NULL && nfs_mount(nfs, url->server, url->path) == 0);
  char name[64];
  sprintf(name, "/%s-%d", step->file, number);
  if (step->creates) nfs_unlink(nfs, name);
  must((step->creates ? nfs_creat(nfs, name, 0644, &file) : nfs_open(nfs, name, O_RDONLY, &file)) == 0);
  double last = seconds(), longest = 0;
  for (int index = 0; index < count; index++) {
    step->run(index);
    lap(&last, &longest);
  }
  must((!step->creates || nfs_fsync(nfs, file) == 0) && nfs_close(nfs, file) == 0);
  lap(&last, &longest);
  return longest;
}

int main(int argc, char **argv) {
  if (argc < 4) return 2;
  const struct step *step = steps;
  while (step->name != NULL && strcmp(step->name, argv[2]) != 0) step++;
  if (step->name == NULL) return 2;
  int count = atoi(argv[3]), clients = argc > 4 ? atoi(argv[4]) : 1, status;
  for (int at = 0; at < LARGE / 4; at++) block[at] = mrand48();
  double *longest = mmap(NULL, clients * sizeof(double), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (longest == MAP_FAILED) return 2;
  double began = seconds();
  for (int number = 1; number < clients; number++) {
    if (fork() != 0) continue;
    longest[number] = client(argv[1], step, count, number);
    return 0;
  }
  longest[0] = client(argv[1], step, count, 0);
  while (wait(&status) > 0) must(status == 0);
  printf("%.0f", count * clients / (seconds() - began));
  for (int number = 1; number < clients; number++)
    if (longest[number] > longest[0]) longest[0] = longest[number];
  if (argc > 5 && strcmp(argv[5], "longest") == 0) printf(" %.3f", longest[0] * 1e3);
  printf("\n");
  return 0;
}
