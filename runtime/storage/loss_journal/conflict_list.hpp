#pragma once
/// Which records several nodes write at once, by name: whoever loses writes there looks for these
/// records, not for single requests.
///
/// A replica counts them, and now and then puts the list into a file beside its loss journal, where
/// `losses` finds it. Bounded: of many records those with few conflicts are forgotten.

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
    std::uint64_t conflicts = 0;  ///< at least
    bool unresolved = false;      ///< it is not decided yet whose writes are lost
  };
  std::uint64_t unresolved_count = 0;  ///< all such records
  std::vector<record> records;         ///< with the most conflicts, these first
  /// For the replica itself: up to which writes all is decided. People are not shown it.
  std::string resolved_vector = {};

  bool empty() const { return unresolved_count == 0 && records.empty() && resolved_vector.empty(); }
};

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

/// `directory`: of the loss journal, made when missing. An empty list: there is no file.
status write_conflict_list(disk& storage, const std::string& directory,
                           const conflict_list& conflicts);
/// Empty where there is none. Errors: corrupted; what the disk reports.
result<conflict_list> read_conflict_list(disk& storage, const std::string& directory);

}  // namespace understudy
