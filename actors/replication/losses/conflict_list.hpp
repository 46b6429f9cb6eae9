#pragma once
/// Tracks the keys that replicas most often write concurrently under multi-writer replication. Such
/// a conflict can discard one of the writes. The list of these keys shows an operator where writes
/// are being lost.
///
/// Each replica counts conflicts per key and periodically writes the list to a file next to the
/// loss journal (the on-disk record of discarded writes). The `losses` command reads that file.
/// Memory is bounded: when too many keys are tracked, the keys with few conflicts are evicted.

#include <understudy/error.hpp>

#include "runtime/ports/disk.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace understudy {

struct conflict_list {
  struct record {
    std::string key;
    std::uint64_t conflicts = 0;  ///< Lower bound on the record's number of conflicts.
    /// True if the replica has not yet decided which of the record's concurrent writes are lost.
    bool unresolved = false;
  };
  /// Number of records for which the lost writes are not yet decided, including records that
  /// `records` omits.
  std::uint64_t unresolved_count = 0;
  std::vector<record> records;  ///< The records with the most conflicts, in descending order.
  /// Encoded version vector of the writes for which the replica has decided every conflict. The
  /// replica stores this vector for its own use, and the `losses` command does not print the
  /// vector.
  std::string resolved_vector = {};

  bool empty() const { return unresolved_count == 0 && records.empty() && resolved_vector.empty(); }
};

/// Counts write conflicts per key in bounded memory. When the key limit is exceeded, all counts are
/// halved and keys with a count of 0 are evicted.
class conflict_counter {
 public:
  static constexpr std::size_t tracked_keys_max = 1000;
  static constexpr std::size_t listed_keys_max = 50;

  void add(const std::string& key);
  std::vector<conflict_list::record> top_records(
      const std::function<bool(const std::string&)>& is_unresolved) const;

 private:
  std::map<std::string, std::uint64_t> counts_;
};

/// Replaces the conflict list file in the loss journal's `directory`, creating the directory if
/// necessary. An empty list deletes the file.
status write_conflict_list(disk& storage, const std::string& directory,
                           const conflict_list& conflicts);
/// Reads the conflict list. Returns an empty list if the file does not exist. Fails with
/// `corrupted` or a disk error.
result<conflict_list> read_conflict_list(disk& storage, const std::string& directory);

}  // namespace understudy
