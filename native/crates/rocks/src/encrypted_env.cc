// An Env of RocksDB that encrypts its files. The C interface of RocksDB cannot make one.
// It also gives them a hint of lifetime. A second Env does only that.
//
//   file: | "CFSSTAT1" 8 | random first counter 16 | content in AES-256-CTR |
//
// Invariant: files only grow, so no counter encrypts two contents. The header is not checked here:
// a damaged one gives noise, which fails the checksums of RocksDB like any other damage. A file
// that ends inside its header is empty. RocksDB's own EncryptedEnv fails an assertion there.
//
// This is a library of its own, because C++ ties it to one version of RocksDB (docs/adr/0055).

#include <rocksdb/version.h>

#if ROCKSDB_MAJOR >= 7

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <rocksdb/options.h>

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstring>

// Node exports its OpenSSL.
extern "C" {
void* EVP_CIPHER_fetch(void* library, const char* name, const char* properties);
void* EVP_CIPHER_CTX_new();
void EVP_CIPHER_CTX_free(void* context);
int EVP_CipherInit_ex2(void* context, const void* cipher, const void* key, const void* iv, int encrypts, const void* parameters);
int EVP_CipherUpdate(void* context, void* target, int* target_bytes, const void* source, int source_bytes);
int RAND_bytes(void* target, int bytes);
}

namespace {

using namespace rocksdb;
using std::string;
using std::unique_ptr;
using Key = std::array<unsigned char, 32>;

constexpr size_t kMagicBytes = 8;
constexpr size_t kBlockBytes = 16;
constexpr size_t kHeaderBytes = kMagicBytes + kBlockBytes;

struct Stream {
  Key key;
  char header[kHeaderBytes] = "CFSSTAT1";

  // Encrypts or decrypts content that lies at `offset`. Afterwards `bytes` points to `target`.
  IOStatus Apply(uint64_t offset, Slice* bytes, char* target) const {
    if (bytes->empty()) return IOStatus::OK();
    static const void* cipher = EVP_CIPHER_fetch(nullptr, "AES-256-CTR", nullptr);
    unsigned char counter[kBlockBytes], skipped[kBlockBytes] = {};
    uint64_t carry = offset / kBlockBytes;
    for (size_t at = kBlockBytes; at-- > 0; carry >>= 8) {
      carry += static_cast<unsigned char>(header[kMagicBytes + at]);
      counter[at] = carry & 0xff;
    }
    unique_ptr<void, void (*)(void*)> context(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
    int count = 0;
    bool is_done = context && bytes->size() <= INT_MAX && EVP_CipherInit_ex2(context.get(), cipher, key.data(), counter, 1, nullptr) == 1 &&
                   EVP_CipherUpdate(context.get(), skipped, &count, skipped, offset % kBlockBytes) == 1 &&
                   EVP_CipherUpdate(context.get(), target, &count, bytes->data(), bytes->size()) == 1;
    *bytes = Slice(target, bytes->size());
    return is_done ? IOStatus::OK() : IOStatus::IOError("AES-256-CTR has failed");
  }
};

// The files derive from the interfaces and not from the wrappers of RocksDB. So a method that a
// later version adds cannot pass the cipher.
struct Sequential : FSSequentialFile {
  unique_ptr<FSSequentialFile> file;
  Stream stream;
  uint64_t offset = 0;

  IOStatus Read(size_t count, const IOOptions& options, Slice* result, char* scratch, IODebugContext* debug) override {
    IOStatus status = file->Read(count, options, result, scratch, debug);
    if (status.ok()) status = stream.Apply(offset, result, scratch);
    offset += result->size();
    return status;
  }

  IOStatus Skip(uint64_t count) override {
    offset += count;
    return file->Skip(count);
  }
};

struct RandomAccess : FSRandomAccessFile {
  unique_ptr<FSRandomAccessFile> file;
  Stream stream;

  IOStatus Read(uint64_t offset, size_t count, const IOOptions& options, Slice* result, char* scratch, IODebugContext* debug) const override {
    IOStatus status = file->Read(kHeaderBytes + offset, count, options, result, scratch, debug);
    return status.ok() ? stream.Apply(offset, result, scratch) : status;
  }

  IOStatus Prefetch(uint64_t offset, size_t count, const IOOptions& options, IODebugContext* debug) override {
    return file->Prefetch(kHeaderBytes + offset, count, options, debug);
  }

  void Hint(AccessPattern pattern) override { file->Hint(pattern); }
};

struct Writable : FSWritableFile {
  unique_ptr<FSWritableFile> file;
  Stream stream;
  uint64_t size = 0;
  string scratch;
  // A failed write may have left some of its bytes, so no counter would fit a later one.
  IOStatus status;

  using FSWritableFile::Append;
  IOStatus Append(const Slice& data, const IOOptions& options, IODebugContext* debug) override {
    Slice bytes = data;
    scratch.resize(std::max(scratch.size(), data.size()));
    if (status.ok()) status = stream.Apply(size, &bytes, scratch.data());
    if (status.ok()) status = file->Append(bytes, options, debug);
    if (status.ok()) size += data.size();
    return status;
  }

  uint64_t GetFileSize(const IOOptions&, IODebugContext*) override { return size; }
  bool IsSyncThreadSafe() const override { return file->IsSyncThreadSafe(); }
  IOStatus Flush(const IOOptions& options, IODebugContext* debug) override { return file->Flush(options, debug); }
  IOStatus Sync(const IOOptions& options, IODebugContext* debug) override { return file->Sync(options, debug); }
  IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override { return file->Fsync(options, debug); }
  IOStatus Close(const IOOptions& options, IODebugContext* debug) override { return file->Close(options, debug); }
};

// Reads must fill the memory that they are given.
FileOptions Buffered(FileOptions options) {
  options.use_mmap_reads = options.use_mmap_writes = options.use_direct_reads = options.use_direct_writes = false;
  return options;
}

IOStatus WrittenOnce() { return IOStatus::NotSupported("an encrypted file is written once"); }

// RocksDB 7.8 passes its own hints in 4 bytes. The kernel reads 8, and mostly refuses them.
struct HintedFiles : FileSystemWrapper {
  HintedFiles() : FileSystemWrapper(FileSystem::Default()) {}
  const char* Name() const override { return "CfsHintedFiles"; }

  IOStatus NewWritableFile(const string& path, const FileOptions& options, unique_ptr<FSWritableFile>* result, IODebugContext* debug) override {
    IOStatus status = target()->NewWritableFile(path, options, result, debug);
    int fd = status.ok() ? open(path.c_str(), O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) return status;
    uint64_t hint = path.ends_with(".log") ? RWH_WRITE_LIFE_SHORT : RWH_WRITE_LIFE_MEDIUM;
    fcntl(fd, F_SET_RW_HINT, &hint);
    close(fd);
    return status;
  }
};

struct EncryptedFiles : FileSystemWrapper {
  Key key;

  EncryptedFiles() : FileSystemWrapper(std::make_shared<HintedFiles>()) {}
  const char* Name() const override { return "CfsEncryptedFiles"; }

  IOStatus NewSequentialFile(const string& path, const FileOptions& options, unique_ptr<FSSequentialFile>* result, IODebugContext* debug) override {
    auto own = std::make_unique<Sequential>();
    own->stream.key = key;
    Slice header;
    IOStatus status = target()->NewSequentialFile(path, Buffered(options), &own->file, debug);
    if (status.ok()) status = own->file->Read(kHeaderBytes, options.io_options, &header, own->stream.header, debug);
    if (status.ok()) *result = std::move(own);
    return status;
  }

  IOStatus NewRandomAccessFile(const string& path, const FileOptions& options, unique_ptr<FSRandomAccessFile>* result, IODebugContext* debug) override {
    auto own = std::make_unique<RandomAccess>();
    own->stream.key = key;
    Slice header;
    IOStatus status = target()->NewRandomAccessFile(path, Buffered(options), &own->file, debug);
    if (status.ok()) status = own->file->Read(0, kHeaderBytes, options.io_options, &header, own->stream.header, debug);
    if (status.ok()) *result = std::move(own);
    return status;
  }

  IOStatus NewWritableFile(const string& path, const FileOptions& options, unique_ptr<FSWritableFile>* result, IODebugContext* debug) override {
    auto own = std::make_unique<Writable>();
    own->stream.key = key;
    if (RAND_bytes(own->stream.header + kMagicBytes, kBlockBytes) != 1) return IOStatus::IOError("OpenSSL has no random bytes");
    IOStatus status = target()->NewWritableFile(path, Buffered(options), &own->file, debug);
    if (status.ok()) status = own->file->Append(Slice(own->stream.header, kHeaderBytes), options.io_options, debug);
    if (status.ok()) *result = std::move(own);
    return status;
  }

  IOStatus ReopenWritableFile(const string&, const FileOptions&, unique_ptr<FSWritableFile>*, IODebugContext*) override { return WrittenOnce(); }
  IOStatus NewRandomRWFile(const string&, const FileOptions&, unique_ptr<FSRandomRWFile>*, IODebugContext*) override { return WrittenOnce(); }
  IOStatus Truncate(const string&, size_t, const IOOptions&, IODebugContext*) override { return WrittenOnce(); }
  IOStatus ReuseWritableFile(const string&, const string&, const FileOptions&, unique_ptr<FSWritableFile>*, IODebugContext*) override {
    return WrittenOnce();
  }

  IOStatus GetFileSize(const string& path, const IOOptions& options, uint64_t* size, IODebugContext* debug) override {
    IOStatus status = target()->GetFileSize(path, options, size, debug);
    if (status.ok()) *size -= std::min<uint64_t>(*size, kHeaderBytes);
    return status;
  }

  IOStatus GetChildrenFileAttributes(const string& path, const IOOptions& options, std::vector<FileAttributes>* result, IODebugContext* debug) override {
    return FileSystem::GetChildrenFileAttributes(path, options, result, debug);
  }
};

}  // namespace

// `options` is a rocksdb_options_t, whose only member is an Options. The result must outlive the
// database.
extern "C" Env* cfs_encrypt_files(Options* options, const unsigned char* key) {
  auto files = std::make_shared<EncryptedFiles>();
  std::memcpy(files->key.data(), key, files->key.size());
  return options->env = NewCompositeEnv(files).release();
}

extern "C" Env* cfs_hint_files(Options* options) { return options->env = NewCompositeEnv(std::make_shared<HintedFiles>()).release(); }

extern "C" void cfs_destroy_env(Env* env) { delete env; }

// For value files, which have the same format. It works in place.
extern "C" bool cfs_apply_cipher(const unsigned char* key, const char* header, uint64_t offset, char* bytes, size_t count) {
  Stream stream;
  std::memcpy(stream.key.data(), key, stream.key.size());
  std::memcpy(stream.header, header, kHeaderBytes);
  Slice slice(bytes, count);
  return stream.Apply(offset, &slice, bytes).ok();
}

#endif
