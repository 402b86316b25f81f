/*
 * The steps of the benchmark that one mount runs. Each call runs one step and prints one JSON
 * object. Its field "errs" counts the system calls that failed, and "maxms" is the longest call.
 *
 *     workload write FILE MIB                     write in calls of 1 MiB, then fsync
 *     workload write-text FILE MIB                the same with bytes that LZ4 halves
 *     workload read-back FILE                     read it, and check the number of each MiB
 *     workload verify FILE                        compare every byte of what write or stall wrote
 *     workload stall FILE SECONDS MIB             write, and print the longest pause
 *     workload random-reads FILE SECONDS THREADS  read 4 KiB with O_DIRECT
 *     workload synced-writes FILE SECONDS THREADS write 4 KiB and fsync, all in one file
 *     workload synced-files FILE SECONDS THREADS  the same in FILE.0, FILE.1 and so on
 *     workload mkdirs DIRECTORY                   make a tree of 1,110 directories
 *     workload VERB DIRECTORY FILES THREADS       create, stat, read, rename, rename-back or unlink
 *                                                 files of 4 KiB, in a directory for each thread
 */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { BLOCK = 4096, MIB = 1 << 20, NOISE_BYTES = 9 * MIB, THREADS_MAX = 256, CALLS_MAX = 8000000 };
static const double MB_PER_MIB = 1.048576;

struct worker {
  pthread_t thread;
  int number;
  int file;
  long count;
  /* The time of each call so far, in seconds. */
  float *latencies;
};

static const char *verb, *path;
static struct worker workers[THREADS_MAX];
static int thread_count, files_per_thread;
static off_t file_bytes;
static double deadline, lap_began, longest_lap;
static atomic_int error_count;
static char *noise;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

/* Ends one call of a step without threads, and begins the next one. */
static void lap(void) {
  double ended = now();
  if (ended - lap_began > longest_lap) longest_lap = ended - lap_began;
  lap_began = ended;
}

static int is(const char *name) { return strcmp(verb, name) == 0; }

static void check(int is_ok, const char *call) {
  if (!is_ok && error_count++ < 5) warn("%s", call);
}

static void *allocate(size_t bytes) {
  void *memory;
  if (posix_memalign(&memory, BLOCK, bytes) != 0) errx(1, "no memory for %zu bytes", bytes);
  return memory;
}

static int must_open(const char *name, int flags) {
  int file = open(name, flags, 0644);
  if (file < 0) err(1, "open %s", name);
  return file;
}

static uint64_t xorshift(uint64_t *state) {
  *state ^= *state << 13;
  *state ^= *state >> 7;
  *state ^= *state << 17;
  return *state;
}

static char *random_block(uint64_t *state) {
  char *block = allocate(BLOCK);
  for (int i = 0; i < BLOCK; i++) block[i] = xorshift(state);
  return block;
}

static void make_noise(void) {
  uint64_t state = 88172645463325252u, *words = allocate(NOISE_BYTES);
  for (int i = 0; i < NOISE_BYTES / 8; i++) words[i] = xorshift(&state);
  noise = (char *)words;
}

/* Half of each line of 128 bytes becomes a phrase that all lines have. */
static void make_text(void) {
  for (int at = 128; at < NOISE_BYTES; at += 128) memcpy(noise + at, noise, 68);
}

/* One MiB of a large file. It begins with its number. Call this for 0, 1, 2 and so on. */
static char *next_mib(int number) {
  char *bytes = noise + number % 1024 * 1024;
  memcpy(bytes, &number, sizeof number);
  return bytes;
}

static void write_large(int mib_count) {
  int file = must_open(path, O_CREAT | O_TRUNC | O_WRONLY);
  double began = lap_began = now();
  for (int i = 0; i < mib_count; i++) {
    check(write(file, next_mib(i), MIB) == MIB, "write");
    lap();
  }
  check(fsync(file) == 0, "fsync");
  lap();
  double seconds = now() - began;
  check(close(file) == 0, "close");
  printf("{\"MBps\":%.1f,\"maxms\":%.1f,\"errs\":%d}\n", mib_count * MB_PER_MIB / seconds, longest_lap * 1e3, error_count);
}

static void read_large(int checks_all) {
  char *bytes = allocate(MIB);
  int file = must_open(path, O_RDONLY), bad_count = 0;
  double began = lap_began = now(), total = 0;
  ssize_t length;
  for (int i = 0; (length = read(file, bytes, MIB)) > 0; i++) {
    bad_count += (checks_all ? memcmp(bytes, next_mib(i), length) : memcmp(bytes, &i, sizeof i)) != 0;
    total += length;
    lap();
  }
  check(length == 0, "read");
  printf("{\"MBps\":%.1f,\"maxms\":%.1f,\"badblocks\":%d,\"errs\":%d}\n", total / 1e6 / (now() - began), longest_lap * 1e3,
         bad_count, error_count);
}

static void measure_stall(double seconds, int mib_max) {
  int file = must_open(path, O_CREAT | O_TRUNC | O_WRONLY), count = 0, reported = 0;
  double began = now(), reported_at = began, longest = 0, longest_at = 0;
  printf("{\"MBps_per_half_s\":[");
  while (now() - began < seconds && count < mib_max && error_count <= 50) {
    double before = now();
    int is_written = write(file, next_mib(count), MIB) == MIB;
    check(is_written, "write");
    count += is_written;
    if (count % 64 == 0) check(fdatasync(file) == 0, "fdatasync");
    double after = now();
    if (after - before > longest) {
      longest = after - before;
      longest_at = before - began;
    }
    if (after - reported_at <= 0.5) continue;
    printf("%s%.0f", reported_at == began ? "" : ",", (count - reported) * MB_PER_MIB / (after - reported_at));
    reported = count;
    reported_at = after;
  }
  check(fsync(file) == 0, "fsync");
  check(close(file) == 0, "close");
  printf("],\"mib\":%d,\"max_stall_s\":%.2f,\"stall_at_s\":%.1f,\"errs\":%d}\n", count, longest, longest_at, error_count);
}

static void *use_random_blocks(void *argument) {
  struct worker *self = argument;
  uint64_t state = self->number * 104729 + 3;
  int is_reading = is("random-reads");
  char *block = is_reading ? allocate(BLOCK) : random_block(&state);
  for (double began; (began = now()) < deadline && self->count < CALLS_MAX / thread_count;) {
    off_t offset = xorshift(&state) % (file_bytes / BLOCK) * BLOCK;
    if (is_reading) {
      check(pread(self->file, block, BLOCK, offset) == BLOCK, "pread");
    } else {
      memcpy(block, &state, sizeof state);
      check(pwrite(self->file, block, BLOCK, offset) == BLOCK, "pwrite");
      check(fsync(self->file) == 0, "fsync");
    }
    self->latencies[self->count++] = now() - began;
  }
  return NULL;
}

static void use_small_file(const char *name, const char *other_name, char *block) {
  if (is("create") || is("read")) {
    int file = open(name, is("create") ? O_CREAT | O_EXCL | O_WRONLY : O_RDONLY, 0644);
    check(file >= 0, "open");
    if (file < 0) return;
    check((is("create") ? write(file, block, BLOCK) : read(file, block, BLOCK)) == BLOCK, verb);
    check(close(file) == 0, "close");
  } else if (is("stat")) {
    struct stat status;
    check(stat(name, &status) == 0 && status.st_size == BLOCK, verb);
  } else if (is("rename")) check(rename(name, other_name) == 0, verb);
  else if (is("rename-back")) check(rename(other_name, name) == 0, verb);
  else if (is("unlink")) check(unlink(name) == 0, verb);
  else errx(2, "unknown step %s", verb);
}

static void *use_small_files(void *argument) {
  struct worker *self = argument;
  uint64_t state = self->number * 7919 + 17;
  char name[PATH_MAX], other_name[PATH_MAX], *block = random_block(&state);
  for (int i = 0; i < files_per_thread; i++) {
    snprintf(name, sizeof name, "%s/t%d/f%06d", path, self->number, i);
    snprintf(other_name, sizeof other_name, "%s/t%d/r%06d", path, self->number, i);
    double began = now();
    use_small_file(name, other_name, block);
    self->latencies[self->count++] = now() - began;
  }
  return NULL;
}

static int compare_floats(const void *left, const void *right) {
  float a = *(const float *)left, b = *(const float *)right;
  return (a > b) - (a < b);
}

/* Runs `work` on all threads, and prints the calls per second under the key `unit`. */
static void run_workers(void *(*work)(void *), long calls_per_thread_max, const char *unit) {
  float *latencies = allocate(sizeof(float) * (calls_per_thread_max * thread_count + 1));
  double began = now();
  for (int i = 0; i < thread_count; i++) {
    workers[i].number = i;
    workers[i].latencies = latencies + i * calls_per_thread_max;
    if (pthread_create(&workers[i].thread, NULL, work, &workers[i]) != 0) errx(1, "cannot start a thread");
  }
  for (int i = 0; i < thread_count; i++) pthread_join(workers[i].thread, NULL);
  double seconds = now() - began;
  long count = 0;
  for (int i = 0; i < thread_count; i++) {
    memmove(latencies + count, workers[i].latencies, sizeof(float) * workers[i].count);
    count += workers[i].count;
  }
  if (count == 0) errx(1, "%s made no call", verb);
  qsort(latencies, count, sizeof(float), compare_floats);
  printf("{\"%s\":%.0f,\"p50us\":%.0f,\"p99us\":%.0f,\"maxms\":%.1f,\"errs\":%d}\n", unit, count / seconds,
         latencies[count / 2] * 1e6, latencies[count * 99 / 100] * 1e6, latencies[count - 1] * 1e3, error_count);
}

static void run_for(double seconds) {
  deadline = now() + seconds;
  run_workers(use_random_blocks, CALLS_MAX / thread_count, "iops");
}

static void run_on_one_file(double seconds, int flags) {
  int file = must_open(path, flags);
  struct stat status;
  if (fstat(file, &status) != 0 || status.st_size < BLOCK) errx(1, "%s has no whole block", path);
  file_bytes = status.st_size;
  for (int i = 0; i < thread_count; i++) workers[i].file = file;
  run_for(seconds);
}

static void run_on_own_files(double seconds) {
  char name[PATH_MAX];
  file_bytes = 8 * MIB;
  for (int i = 0; i < thread_count; i++) {
    snprintf(name, sizeof name, "%s.%d", path, i);
    int file = workers[i].file = must_open(name, O_CREAT | O_RDWR);
    check(write(file, noise, file_bytes) == file_bytes && fsync(file) == 0, "write");
  }
  run_for(seconds);
  for (int i = 0; i < thread_count; i++) {
    snprintf(name, sizeof name, "%s.%d", path, i);
    unlink(name);
  }
}

static void run_on_small_files(int file_count) {
  if (is("create")) {
    char name[PATH_MAX];
    mkdir(path, 0755);
    for (int i = 0; i < thread_count; i++) {
      snprintf(name, sizeof name, "%s/t%d", path, i);
      mkdir(name, 0755);
    }
  }
  files_per_thread = file_count / thread_count;
  run_workers(use_small_files, files_per_thread, "ops");
}

/* Makes ten directories in `parent`, and so on down to the level 'c'. Returns their number. */
static int make_level(const char *parent, char level) {
  int count = 0;
  for (int i = 0; i < 10; i++) {
    char name[PATH_MAX];
    snprintf(name, sizeof name, "%s/%c%d", parent, level, i);
    check(mkdir(name, 0755) == 0, "mkdir");
    lap();
    count += 1 + (level < 'c' ? make_level(name, level + 1) : 0);
  }
  return count;
}

static void make_tree(void) {
  double began = lap_began = now();
  mkdir(path, 0755);
  lap();
  int count = make_level(path, 'a');
  printf("{\"ops\":%.0f,\"maxms\":%.1f,\"errs\":%d}\n", count / (now() - began), longest_lap * 1e3, error_count);
}

static void run_threaded(const char *amount, const char *threads) {
  thread_count = atoi(threads);
  if (thread_count < 1 || thread_count > THREADS_MAX) errx(2, "THREADS must be 1 to %d", THREADS_MAX);
  if (is("random-reads")) run_on_one_file(atof(amount), O_RDONLY | O_DIRECT);
  else if (is("synced-writes")) run_on_one_file(atof(amount), O_RDWR);
  else if (is("synced-files")) run_on_own_files(atof(amount));
  else run_on_small_files(atoi(amount));
}

int main(int count, char **words) {
  if (count < 3) errx(2, "usage: workload STEP PATH ...; the top of workload.c lists the steps");
  verb = words[1];
  path = words[2];
  make_noise();
  if (is("write-text")) make_text();
  if (count == 3 && is("mkdirs")) make_tree();
  else if (count == 3 && (is("read-back") || is("verify"))) read_large(is("verify"));
  else if (count == 4 && (is("write") || is("write-text"))) write_large(atoi(words[3]));
  else if (count == 5 && is("stall")) measure_stall(atof(words[3]), atoi(words[4]));
  else if (count == 5) run_threaded(words[3], words[4]);
  else errx(2, "unknown step %s, or a wrong number of arguments", verb);
  return error_count == 0 ? 0 : 1;
}
