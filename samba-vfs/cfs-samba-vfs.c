/*
 * cfs-samba-vfs: what smbd cannot do on a mount of cfs with its own modules.
 *
 * - It tells clients about changes that were made through other mounts and gateways.
 * - It turns share modes into flock(2) locks, which hold in the whole cluster.
 *
 * Copyright (C) The cfs authors
 * SPDX-License-Identifier: GPL-3.0-or-later
 */
#include "includes.h"
#include "smbd/smbd.h"
#include "smbd/globals.h"
#include "libcli/security/security.h"

#include <sys/file.h>
#include <sys/socket.h>
#include <sys/un.h>

/* Samba has no stable interface. The gateway loads this file only into the smbd with this hash. */
const char cfs_built_for[] = "smbd-sha256:" SMBD_SHA256;

/* A change is | action 2 | filter 2 | path | 0 |, little-endian (change-format.ts). */
#define CHANGE_HEAD_BYTES 4

struct share {
	connection_struct *conn;
	struct tevent_fd *changes;
	int changes_fd;
	size_t buffered_bytes;
	char buffer[4 * PATH_MAX];
	/* The flock operation of the open that is under way; LOCK_UN if there is none. */
	int opening_lock;
};

static void read_changes(struct tevent_context *ev, struct tevent_fd *fde, uint16_t flags, void *data)
{
	struct share *share = data;
	char *next = share->buffer;
	char *end = next + share->buffered_bytes;
	ssize_t count = read(share->changes_fd, end, sizeof(share->buffer) - share->buffered_bytes);

	if (count < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (count <= 0) {
		TALLOC_FREE(share->changes);
		return;
	}
	end += count;
	while (end - next > CHANGE_HEAD_BYTES) {
		char *path = next + CHANGE_HEAD_BYTES;
		char *zero = memchr(path, 0, end - path);

		if (zero == NULL)
			break;
		/* This reaches the clients of all smbd processes. */
		notify_fname(share->conn, SVAL(next, 0), SVAL(next, 2), path);
		next = zero + 1;
	}
	share->buffered_bytes = end - next;
	memmove(share->buffer, next, share->buffered_bytes);
}

static void follow_changes(struct share *share)
{
	const char *path = lp_parm_const_string(SNUM(share->conn), "cfs", "changes", "");
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0)
		share->changes = tevent_add_fd(share->conn->sconn->ev_ctx, share, fd, TEVENT_FD_READ, read_changes, share);
	if (share->changes == NULL) {
		DBG_ERR("cannot get the changes of other mounts from %s: %s\n", path, strerror(errno));
		if (fd >= 0)
			close(fd);
		return;
	}
	share->changes_fd = fd;
	tevent_fd_set_auto_close(share->changes);
}

static int cfs_connect(vfs_handle_struct *handle, const char *service, const char *user)
{
	struct share *share = talloc_zero(handle->conn, struct share);

	if (share == NULL)
		return -1;
	share->conn = handle->conn;
	share->opening_lock = LOCK_UN;
	handle->data = share;
	if (SMB_VFS_NEXT_CONNECT(handle, service, user) < 0)
		return -1;
	/* The RPC servers of Samba connect too, and cannot notify. */
	if (handle->conn->sconn->using_smb2)
		follow_changes(share);
	return 0;
}

/* Two of these locks conflict only if one open writes and the other forbids that, as in SMB. */
static int lock_of(uint32_t share_access, uint32_t access_mask)
{
	bool writes = access_mask & (FILE_WRITE_DATA | FILE_APPEND_DATA);
	bool reads = access_mask & (FILE_READ_DATA | FILE_EXECUTE);
	bool forbids_writes = !(share_access & FILE_SHARE_WRITE);

	if (writes)
		return forbids_writes ? LOCK_EX : LOCK_SH;
	return reads && forbids_writes ? LOCK_SH : LOCK_UN;
}

static int set_lock(files_struct *fsp, int operation)
{
	return fsp_is_alternate_stream(fsp) ? 0 : flock(fsp_get_io_fd(fsp), operation | LOCK_NB);
}

/* Before it closes a file, smbd calls this without any access. */
static int cfs_sharemode(vfs_handle_struct *handle, files_struct *fsp, uint32_t share_access, uint32_t access_mask)
{
	return set_lock(fsp, lock_of(share_access, access_mask));
}

static NTSTATUS cfs_create_file(vfs_handle_struct *handle, struct smb_request *request, files_struct *directory,
				struct smb_filename *name, uint32_t access_mask, uint32_t share_access, uint32_t disposition,
				uint32_t options, uint32_t attributes, uint32_t oplock, const struct smb2_lease *lease,
				uint64_t allocation_bytes, uint32_t private_flags, struct security_descriptor *acl,
				struct ea_list *eas, files_struct **result, int *info, const struct smb2_create_blobs *blobs_in,
				struct smb2_create_blobs *blobs_out)
{
	struct share *share = handle->data;
	int outer_lock = share->opening_lock;
	NTSTATUS status;

	share->opening_lock = lock_of(share_access, access_mask | FILE_WRITE_DATA);
	status = SMB_VFS_NEXT_CREATE_FILE(handle, request, directory, name, access_mask, share_access, disposition, options,
					  attributes, oplock, lease, allocation_bytes, private_flags, acl, eas, result, info,
					  blobs_in, blobs_out);
	share->opening_lock = outer_lock;
	return status;
}

/* An open that overwrites empties the file before it asks for the share mode. That is too late. */
static int cfs_ftruncate(vfs_handle_struct *handle, files_struct *fsp, off_t size_bytes)
{
	struct share *share = handle->data;

	if (share->opening_lock != LOCK_UN && !fsp->fsp_flags.kernel_share_modes_taken && set_lock(fsp, share->opening_lock) < 0) {
		/* The client gets a sharing violation. */
		errno = ETXTBSY;
		return -1;
	}
	return SMB_VFS_NEXT_FTRUNCATE(handle, fsp, size_bytes);
}

static struct vfs_fn_pointers functions = {
	.connect_fn = cfs_connect,
	.create_file_fn = cfs_create_file,
	.ftruncate_fn = cfs_ftruncate,
	.filesystem_sharemode_fn = cfs_sharemode,
};

NTSTATUS samba_init_module(TALLOC_CTX *context)
{
	return smb_register_vfs(SMB_VFS_INTERFACE_VERSION, "cfs-samba-vfs", &functions);
}
