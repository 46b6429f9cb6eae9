#pragma once
/// Records the entries that replicas truncate and compares the loss journals with those entries.
/// Every truncated request must appear in exactly one journal record. Every record must belong to
/// an entry that was truncated or that survived in another leader's log.
///
/// The observer inspects each replica's uncommitted tail after every event. An entry that left the
/// tail without being committed was truncated. If the store was reopened in between, the entry may
/// never have reached the disk, so a journal record is optional. Use only in runs that lose no
/// disk.

#include "actors/replication/leader_follower/store.hpp"

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace understudy::test {

class truncation_observer {
 public:
  /// Inspects the replica's tail. Call after every event of the replica. `name` identifies the node
  /// and, with several partitions, the group.
  void observe(const std::string& name, const raft::replica_store& store);
  /// Returns the number of truncated entries with client writes, over all replicas.
  std::size_t truncated_count() const;
  /// Returns a description of the first error in the journal in `directory`, or nullopt if the
  /// journal is correct.
  std::optional<std::string> check(const std::string& name, disk& where,
                                   const std::string& directory) const;

 private:
  using entry_id = std::pair<epoch, log_index>;
  /// The client writes in one entry.
  struct content {
    std::set<std::string> keys;            ///< Changed keys; empty without client writes.
    std::set<std::uint32_t> acknowledged;  ///< Outcome indexes of the async requests.
  };
  struct replica {
    time_point opened{};
    std::map<log_index, log_entry> tail;
    std::map<entry_id, content> truncated;
    std::set<entry_id> not_on_disk;
  };

  static content content_of(const log_entry& entry);
  static bool is_tail_unchanged(const replica& before, const raft::replica_store& store);

  std::map<std::string, replica> replicas_;
};

}  // namespace understudy::test
