/*
 * One epoch of a training job: threads read the files of a data set whole, each file once. Prints
 * the seconds, and the ms of the longest call. File N is DIRECTORY/c(N / 1000)/N, and begins with N
 * as 8 bytes.
 *
 *     epoch DIRECTORY FILES BYTES THREADS SEED         seed 0: in order; else shuffled
 */
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { BUFFER_BYTES = 1 << 20, THREADS_MAX = 64 };

static const char *directory;
static long file_count, file_bytes, *order;
static atomic_long next;

static double seconds(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec + now.tv_nsec / 1e9;
}

/* A call is one read. The first of a file includes its open. */
static void *read_files(void *result) {
  double *longest = result, last = seconds();
  long *buffer = aligned_alloc(4096, BUFFER_BYTES);
  for (long at; (at = next++) < file_count;) {
    char path[4096];
    snprintf(path, sizeof path, "%s/c%ld/%ld", directory, order[at] / 1000, order[at]);
    int fd = open(path, O_RDONLY);
    if (fd < 0) err(1, "%s", path);
    long total = 0;
    for (long count; (count = read(fd, buffer, BUFFER_BYTES)) > 0; total += count) {
      if (total == 0 && buffer[0] != order[at]) errx(1, "%s has the bytes of another file", path);
      double now = seconds();
      if (now - last > *longest) *longest = now - last;
      last = now;
    }
    if (total != file_bytes) errx(1, "%s gave %ld bytes", path, total);
    close(fd);
  }
  return NULL;
}

int main(int argc, char **argv) {
  if (argc != 6 || atoi(argv[4]) > THREADS_MAX) errx(2, "usage: epoch DIRECTORY FILES BYTES THREADS SEED");
  directory = argv[1];
  file_count = atol(argv[2]);
  file_bytes = atol(argv[3]);
  int thread_count = atoi(argv[4]), seed = atoi(argv[5]);
  order = calloc(file_count, sizeof *order);
  srandom(seed);
  for (long at = 0; at < file_count; at++) {
    long other = seed == 0 ? at : random() % (at + 1);
    order[at] = order[other];
    order[other] = at;
  }
  pthread_t threads[THREADS_MAX];
  double longest[THREADS_MAX] = {0}, begin = seconds();
  for (int at = 0; at < thread_count; at++) pthread_create(&threads[at], NULL, read_files, &longest[at]);
  for (int at = 0; at < thread_count; at++) {
    pthread_join(threads[at], NULL);
    if (longest[at] > longest[0]) longest[0] = longest[at];
  }
  printf("%f %f\n", seconds() - begin, 1e3 * longest[0]);
}
