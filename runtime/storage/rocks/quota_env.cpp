#include "runtime/storage/rocks/quota_env.hpp"

#include <rocksdb/file_system.h>

#include <cerrno>
#include <memory>
#include <string>
#include <system_error>

namespace understudy::rocks {

namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

/// Returns what RocksDB would have made of ENOSPC if `outcome` stems from EDQUOT, and otherwise
/// `outcome`. RocksDB keeps an error's number only as the C library's text for it.
IOStatus translate_quota(IOStatus outcome) {
  if (outcome.ok() || outcome.getState() == nullptr) return outcome;
  const std::string text = outcome.getState();
  if (!text.ends_with(std::generic_category().message(EDQUOT))) return outcome;
  auto full = IOStatus::NoSpace(text);
  full.SetRetryable(true);
  return full;
}

/// A network file system may report the quota only when the file is synced or closed.
class quota_file final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  using FSWritableFileOwnerWrapper::FSWritableFileOwnerWrapper;

  IOStatus Append(const Slice& data, const IOOptions& options, IODebugContext* debug) override {
    return translate_quota(target()->Append(data, options, debug));
  }
  IOStatus Append(const Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& checksum, IODebugContext* debug) override {
    return translate_quota(target()->Append(data, options, checksum, debug));
  }
  IOStatus RangeSync(std::uint64_t offset, std::uint64_t size, const IOOptions& options,
                     IODebugContext* debug) override {
    return translate_quota(target()->RangeSync(offset, size, options, debug));
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
    return translate_quota(target()->Sync(options, debug));
  }
  IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
    return translate_quota(target()->Fsync(options, debug));
  }
  IOStatus Close(const IOOptions& options, IODebugContext* debug) override {
    return translate_quota(target()->Close(options, debug));
  }
};

/// A quota also limits the number of files, so each call that creates one can fail.
class quota_file_system final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "understudy_quota"; }

  IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file,
                           IODebugContext* debug) override {
    const auto opened = target()->NewWritableFile(path, options, file, debug);
    if (opened.ok()) *file = std::make_unique<quota_file>(std::move(*file));
    return translate_quota(opened);
  }
  IOStatus CreateDirIfMissing(const std::string& path, const IOOptions& options,
                              IODebugContext* debug) override {
    return translate_quota(target()->CreateDirIfMissing(path, options, debug));
  }
  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions& options,
                      IODebugContext* debug) override {
    return translate_quota(target()->RenameFile(from, to, options, debug));
  }
  IOStatus LockFile(const std::string& path, const IOOptions& options, rocksdb::FileLock** lock,
                    IODebugContext* debug) override {
    return translate_quota(target()->LockFile(path, options, lock, debug));
  }
};

}  // namespace

rocksdb::Env* quota_env() {
  // Never destroyed, because RocksDB's threads may still run while the process exits.
  static auto* const env =
      rocksdb::NewCompositeEnv(std::make_shared<quota_file_system>(rocksdb::FileSystem::Default()))
          .release();
  return env;
}

}  // namespace understudy::rocks
