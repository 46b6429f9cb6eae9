#pragma once
/// Makes RocksDB treat an exceeded disk quota like a full disk, as the node's own files do.
///
/// RocksDB reports only ENOSPC as NoSpace (env/io_posix.cc). EDQUOT would be a general I/O error,
/// after which a database cannot resume. Its error handler decides that before any listener runs,
/// so the error is translated in the file system.

#include <rocksdb/env.h>

namespace understudy::rocks {

/// Returns the default environment with that translation. It lives as long as the process.
rocksdb::Env* quota_env();

}  // namespace understudy::rocks
