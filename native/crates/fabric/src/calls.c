/*
 * The calls of libfabric. Most of its interface is inline functions, which only C can use. The six
 * others come from dlopen, so cfs runs on machines without the library.
 *
 * A negative result is an error number of libfabric. endpoint.rs is the only caller.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <rdma/fabric.h>
#include <rdma/fi_cm.h>
#include <rdma/fi_domain.h>
#include <rdma/fi_endpoint.h>
#include <rdma/fi_errno.h>
#include <rdma/fi_rma.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#define QUEUE_ENTRIES 128
#define CLASSIC_SIGNALS 32
#define TRY(call) do { int failed = (call); if (failed) return failed; } while (0)
#define CLOSE(object) do { if (object) fi_close(&(object)->fid); (object) = NULL; } while (0)
#define FIND(name) (library.name = dlsym(handle, "fi_" #name))

static struct {
    __typeof__(fi_version) *version;
    __typeof__(fi_getinfo) *getinfo;
    __typeof__(fi_dupinfo) *dupinfo;
    __typeof__(fi_freeinfo) *freeinfo;
    __typeof__(fi_fabric) *fabric;
    __typeof__(fi_strerror) *strerror;
} library;

struct endpoint {
    struct fi_info *info;
    struct fid_fabric *fabric;
    struct fid_domain *domain;
    struct fid_cq *cq;
    struct fid_av *av;
    struct fid_ep *ep;
    fi_addr_t peer;
    int fd;
};

/* Providers install handlers for SIGTERM, SIGSEGV and others. These signals belong to Node. */
static void save_signals(struct sigaction *saved) {
    for (int number = 1; number < CLASSIC_SIGNALS; number++) sigaction(number, NULL, &saved[number]);
}

static void restore_signals(const struct sigaction *saved) {
    for (int number = 1; number < CLASSIC_SIGNALS; number++) {
        struct sigaction now;
        sigaction(number, NULL, &now);
        if (now.sa_handler != saved[number].sa_handler) sigaction(number, &saved[number], NULL);
    }
}

/* Returns NULL, or why the library cannot be loaded. */
const char *cfs_fi_load(void) {
    struct sigaction saved[CLASSIC_SIGNALS];
    save_signals(saved);
    void *handle = dlopen("libfabric.so.1", RTLD_NOW | RTLD_LOCAL);
    restore_signals(saved);
    bool is_whole = handle && FIND(version) && FIND(getinfo) && FIND(dupinfo) && FIND(freeinfo) && FIND(fabric) && FIND(strerror);
    return is_whole ? NULL : dlerror();
}

const char *cfs_fi_error_text(int error) {
    return library.strerror(-error);
}

/* Below API 1.18, efa emulates reads on the first two generations of adapters, also where they
 * could read by RDMA. A library refuses a version that is newer than itself. */
static uint32_t api_version(const char *provider) {
    bool needs_newer = strcmp(provider, "efa") == 0 && library.version() >= FI_VERSION(1, 18);
    return needs_newer ? FI_VERSION(1, 18) : FI_VERSION(1, 11);
}

static int find_provider(struct endpoint *self, const char *provider, const char *node) {
    struct fi_info *hints = library.dupinfo(NULL);
    if (!hints) return -FI_ENOMEM;
    hints->caps = FI_RMA | FI_READ | FI_REMOTE_READ;
    hints->ep_attr->type = FI_EP_RDM;
    hints->tx_attr->size = QUEUE_ENTRIES;
    /* shm rounds its file up to 16 MiB and fills the rest with zeros. It leaves a queue untouched.
     * */
    hints->rx_attr->size = strcmp(provider, "shm") == 0 ? 8 * QUEUE_ENTRIES : QUEUE_ENTRIES;
    hints->domain_attr->threading = FI_THREAD_DOMAIN;
    hints->domain_attr->data_progress = FI_PROGRESS_MANUAL;
    hints->domain_attr->mr_mode = FI_MR_LOCAL | FI_MR_VIRT_ADDR | FI_MR_ALLOCATED | FI_MR_PROV_KEY;
    hints->fabric_attr->prov_name = strdup(provider);
    int result = library.getinfo(api_version(provider), *node ? node : NULL, NULL, *node ? FI_SOURCE : 0, hints, &self->info);
    library.freeinfo(hints);
    return result;
}

static int open_queue(struct endpoint *self) {
    struct fi_cq_attr attributes = {.size = QUEUE_ENTRIES, .format = FI_CQ_FORMAT_CONTEXT, .wait_obj = FI_WAIT_FD};
    if (fi_cq_open(self->domain, &attributes, &self->cq, NULL) == 0) return fi_control(&self->cq->fid, FI_GETWAIT, &self->fd);
    attributes.wait_obj = FI_WAIT_NONE;
    return fi_cq_open(self->domain, &attributes, &self->cq, NULL);
}

static int open_parts(struct endpoint *self, const char *provider, const char *node) {
    struct fi_av_attr peers = {.type = FI_AV_TABLE, .count = 2};
    TRY(find_provider(self, provider, node));
    TRY(library.fabric(self->info->fabric_attr, &self->fabric, NULL));
    TRY(fi_domain(self->fabric, self->info, &self->domain, NULL));
    TRY(open_queue(self));
    TRY(fi_av_open(self->domain, &peers, &self->av, NULL));
    TRY(fi_endpoint(self->domain, self->info, &self->ep, NULL));
    TRY(fi_ep_bind(self->ep, &self->av->fid, 0));
    TRY(fi_ep_bind(self->ep, &self->cq->fid, FI_TRANSMIT | FI_RECV));
    return fi_enable(self->ep);
}

/* Ends all transfers. Afterwards the provider touches no registered memory. */
void cfs_fi_stop(struct endpoint *self) {
    CLOSE(self->ep);
}

void cfs_fi_free(struct endpoint *self) {
    CLOSE(self->ep);
    CLOSE(self->av);
    CLOSE(self->cq);
    CLOSE(self->domain);
    CLOSE(self->fabric);
    if (self->info) library.freeinfo(self->info);
    free(self);
}

/* With an empty `node`, the provider chooses the own address. */
int cfs_fi_open(const char *provider, const char *node, struct endpoint **opened) {
    struct sigaction saved[CLASSIC_SIGNALS];
    struct endpoint *self = calloc(1, sizeof *self);
    if (!self) return -FI_ENOMEM;
    self->fd = -1;
    self->peer = FI_ADDR_NOTAVAIL;
    save_signals(saved);
    int result = open_parts(self, provider, node);
    restore_signals(saved);
    if (result) cfs_fi_free(self);
    else *opened = self;
    return -abs(result);
}

int cfs_fi_descriptor(struct endpoint *self) {
    return self->fd;
}

int cfs_fi_address(struct endpoint *self, void *address, size_t *length) {
    return fi_getname(&self->ep->fid, address, length);
}

int cfs_fi_connect(struct endpoint *self, const void *address) {
    if (self->peer != FI_ADDR_NOTAVAIL) return -FI_EISCONN;
    return fi_av_insert(self->av, address, 1, &self->peer, 0, NULL) == 1 ? 0 : -FI_EADDRNOTAVAIL;
}

/* `key` holds a wish, and gets the real key. `base` gets the peer's address of the first byte. */
int cfs_fi_register(struct endpoint *self, const void *bytes, size_t length, bool is_for_peer, uint64_t *key,
                    uint64_t *base, struct fid_mr **region) {
    const struct fi_domain_attr *domain = self->info->domain_attr;
    uint64_t wish = domain->mr_key_size < sizeof *key ? (uint32_t)*key : *key;
    TRY(fi_mr_reg(self->domain, bytes, length, is_for_peer ? FI_REMOTE_READ : FI_READ, 0, wish, 0, region, NULL));
    *key = fi_mr_key(*region);
    *base = domain->mr_mode & FI_MR_VIRT_ADDR ? (uintptr_t)bytes : 0;
    return 0;
}

void cfs_fi_deregister(struct fid_mr *region) {
    fi_close(&region->fid);
}

/* Returns 1 if the read has begun, and 0 if the provider cannot take it now. */
int cfs_fi_read(struct endpoint *self, void *target, size_t length, struct fid_mr *region, uint64_t address,
                uint64_t key, uintptr_t id) {
    if (self->peer == FI_ADDR_NOTAVAIL) return -FI_ENOTCONN;
    int result = fi_read(self->ep, target, length, fi_mr_desc(region), self->peer, address, key, (void *)id);
    return result == 0 ? 1 : result == -FI_EAGAIN ? 0 : -abs(result);
}

/* Lets the provider work. Returns how many ids of finished reads it has stored. */
int cfs_fi_completions(struct endpoint *self, uintptr_t *ids, size_t count) {
    int result = fi_cq_read(self->cq, ids, count);
    if (result != -FI_EAVAIL) return result == -FI_EAGAIN ? 0 : result;
    struct fi_cq_err_entry entry = {0};
    return fi_cq_readerr(self->cq, &entry, 0) == 1 && entry.err ? -abs(entry.err) : -FI_EIO;
}

/* Returns false if the provider has more work, which its descriptor would not report. */
bool cfs_fi_may_wait(struct endpoint *self) {
    struct fid *queue = &self->cq->fid;
    return self->fd < 0 || fi_trywait(self->fabric, &queue, 1) == 0;
}
