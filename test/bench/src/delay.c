/*
 * Holds each packet of netfilter's queue 0 for some time, on kernels with or without netem. It goes
 * to the background when it is ready.
 *
 *     delay MICROSECONDS
 *
 * The packets stay in the kernel, so a large one costs no more than a small one.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nfnetlink_queue.h>
#include <linux/netlink.h>
#include <poll.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { HELD_MAX = 65536 };

/* Each message of this protocol begins so. */
struct message {
  struct nlmsghdr header;
  struct nfgenmsg queue;
  char attributes[1000];
};

static struct {
  long due_ns;
  uint32_t id;
} held[HELD_MAX];
static int link_fd;

static long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000L + now.tv_nsec;
}

static struct message begin(int type, int flags) {
  return (struct message){{NLMSG_LENGTH(sizeof(struct nfgenmsg)), NFNL_SUBSYS_QUEUE << 8 | type, NLM_F_REQUEST | flags}};
}

static void add(struct message *message, int type, const void *value, int length) {
  char *end = (char *)message + message->header.nlmsg_len;
  memcpy(end, &(struct nlattr){NLA_HDRLEN + length, type}, NLA_HDRLEN);
  memcpy(end + NLA_HDRLEN, value, length);
  message->header.nlmsg_len += NLA_HDRLEN + NLA_ALIGN(length);
}

static void open_queue(void) {
  link_fd = socket(AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER);
  if (link_fd < 0 || setsockopt(link_fd, SOL_SOCKET, SO_RCVBUFFORCE, &(int){64 << 20}, sizeof(int)) < 0) err(1, "netlink");
  struct message message = begin(NFQNL_MSG_CONFIG, NLM_F_ACK);
  add(&message, NFQA_CFG_CMD, &(struct nfqnl_msg_config_cmd){NFQNL_CFG_CMD_BIND}, 4);
  add(&message, NFQA_CFG_PARAMS, &(struct nfqnl_msg_config_params){0, NFQNL_COPY_META}, 5);
  add(&message, NFQA_CFG_QUEUE_MAXLEN, &(uint32_t){htonl(HELD_MAX)}, 4);
  add(&message, NFQA_CFG_MASK, &(uint32_t){htonl(NFQA_CFG_F_GSO)}, 4);
  add(&message, NFQA_CFG_FLAGS, &(uint32_t){htonl(NFQA_CFG_F_GSO)}, 4);
  if (send(link_fd, &message, message.header.nlmsg_len, 0) < 0 || recv(link_fd, &message, sizeof message, 0) < 0) err(1, "netlink");
  int code;
  memcpy(&code, NLMSG_DATA(&message.header), sizeof code);
  if (code != 0) errx(1, "the kernel refuses the queue: %s", strerror(-code));
}

static void pass_up_to(uint32_t id) {
  struct message message = begin(NFQNL_MSG_VERDICT_BATCH, 0);
  add(&message, NFQA_VERDICT_HDR, &(struct nfqnl_msg_verdict_hdr){htonl(NF_ACCEPT), id}, 8);
  if (send(link_fd, &message, message.header.nlmsg_len, 0) < 0) err(1, "verdict");
}

int main(int argc, char **argv) {
  long delay_ns = argc == 2 ? atol(argv[1]) * 1000 : 0;
  if (delay_ns <= 0 || delay_ns >= 1000000000) errx(2, "usage: delay MICROSECONDS (1 to 999999)");
  open_queue();
  if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){1}) < 0) warn("busy cores will lengthen the delay");
  if (daemon(0, 0) < 0) err(1, "daemon");
  for (unsigned long head = 0, tail = 0;;) {
    long left_ns = held[head % HELD_MAX].due_ns - now_ns();
    ppoll(&(struct pollfd){link_fd, POLLIN}, 1, head == tail ? NULL : &(struct timespec){0, left_ns > 0 ? left_ns : 0}, NULL);
    struct message message;
    while (recv(link_fd, &message, sizeof message, MSG_DONTWAIT) > 0) {
      if (message.header.nlmsg_type == NLMSG_ERROR) continue;
      /* The first attribute begins with the number of the packet. */
      memcpy(&held[tail % HELD_MAX].id, message.attributes + NLA_HDRLEN, 4);
      held[tail++ % HELD_MAX].due_ns = now_ns() + delay_ns;
    }
    unsigned long first = head;
    for (long now = now_ns(); head < tail && held[head % HELD_MAX].due_ns <= now;) head++;
    if (head > first) pass_up_to(held[(head - 1) % HELD_MAX].id);
  }
}
