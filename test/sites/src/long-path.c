/*
 * A long network path between two TAP devices, for kernels without netem. Each frame comes out of
 * the other device after a delay, unless it is lost. Prints a line when the devices exist.
 *
 *     long-path DEVICE DEVICE ONE_WAY_MS LOST_PER_MILLION MEGABITS_PER_SECOND
 *
 * Like a router, the path queues frames for one round trip, and drops further ones.
 */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#ifndef FRAME_BYTES
#define FRAME_BYTES 1536
#endif
#ifndef QUEUE_MS
#define QUEUE_MS (2 * delay_ms)
#endif

enum { FRAMES_MAX = 16384 };

struct frame {
  double due_ms;
  ssize_t length;
  char bytes[FRAME_BYTES];
};

static struct way {
  int from, to;
  unsigned long head, tail;
  double free_ms;
  struct frame frames[FRAMES_MAX];
} ways[2];

static double delay_ms, bytes_per_ms;
static long lost_per_million;

static double now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static int open_device(const char *name) {
  struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
  snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
  int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0) err(1, "%s", name);
  return fd;
}

static void take(struct way *way, double now) {
  for (;;) {
    struct frame *frame = &way->frames[way->tail % FRAMES_MAX];
    if ((frame->length = read(way->from, frame->bytes, FRAME_BYTES)) <= 0) return;
    int is_full = way->tail - way->head == FRAMES_MAX - 1 || way->free_ms > now + QUEUE_MS;
    if (is_full || random() % 1000000 < lost_per_million) continue;
    way->free_ms = (way->free_ms > now ? way->free_ms : now) + frame->length / bytes_per_ms;
    frame->due_ms = way->free_ms + delay_ms;
    way->tail++;
  }
}

static void give(struct way *way, double now) {
  while (way->head < way->tail && way->frames[way->head % FRAMES_MAX].due_ms <= now) {
    struct frame *frame = &way->frames[way->head++ % FRAMES_MAX];
    /* A device that is down loses the frame. */
    if (write(way->to, frame->bytes, frame->length) < 0) continue;
  }
}

int main(int argc, char **argv) {
  if (argc != 6) errx(2, "usage: long-path DEVICE DEVICE ONE_WAY_MS LOST_PER_MILLION MEGABITS_PER_SECOND");
  ways[0].from = ways[1].to = open_device(argv[1]);
  ways[1].from = ways[0].to = open_device(argv[2]);
  delay_ms = atof(argv[3]);
  lost_per_million = atol(argv[4]);
  bytes_per_ms = atof(argv[5]) * 125;
  puts("ready");
  fflush(stdout);
  struct pollfd devices[] = {{.fd = ways[0].from, .events = POLLIN}, {.fd = ways[1].from, .events = POLLIN}};
  while (((devices[0].revents | devices[1].revents) & POLLERR) == 0) {
    if (ways[0].head == ways[0].tail && ways[1].head == ways[1].tail) poll(devices, 2, -1);
    else usleep(delay_ms < 1 ? 100 : 1000);
    for (int side = 0; side < 2; side++) {
      take(&ways[side], now_ms());
      give(&ways[side], now_ms());
    }
  }
}
