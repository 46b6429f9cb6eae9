#pragma once
/// A change log that stores entries in RocksDB. The class exists only as a benchmark baseline.
///
/// The key of an entry is the big-endian log index, so keys sort in log order. The value holds the
/// epoch, the commit index and the payload. Pending changes accumulate in one WriteBatch, and each
/// group commit is one Write() with a synced WAL. At most one Write() is in flight. WAL files are
/// recycled, so that writes overwrite space that is already allocated.

#include "runtime/storage/log/change_log.hpp"

namespace understudy::bench {

result<std::unique_ptr<change_log>> open_rocks_log(const std::string& path,
                                                   std::shared_ptr<executor> jobs,
                                                   log_options options);

}  // namespace understudy::bench
