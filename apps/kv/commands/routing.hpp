#pragma once
/// Determines the keys that a Redis command accesses, and the partition that executes the command.
///
/// All keys of a command must belong to one partition. As in Redis Cluster, keys with the same hash
/// tag (the text between the first '{' and the next '}') belong to the same partition.
///
/// DBSIZE, KEYS, RANDOMKEY, FLUSHDB and FLUSHALL run on all partitions in parallel. SCAN visits the
/// partitions in order. The SCAN cursor is `partition * slot_count + slot`, where `slot` is the
/// scan position within the partition.

#include <understudy/service.hpp>

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>

namespace kv {

/// Returns the key's hash tag, or the whole key if the key has no non-empty hash tag.
std::string_view hash_tag(std::string_view key);

/// The routes of the commands without keys, for command_extras::route.
namespace routes {
/// To the partition that the cursor of a SCAN points into.
understudy::key_set by_cursor(std::span<const std::string_view> arguments);
/// To all partitions. The reply is the sum of their integers.
understudy::key_set all_with_sum(std::span<const std::string_view> arguments);
/// To all partitions. The reply is that of one partition which has found a key.
understudy::key_set all_with_one_reply(std::span<const std::string_view> arguments);
/// To all partitions. The reply is the concatenation of their arrays.
understudy::key_set all_with_concatenation(std::span<const std::string_view> arguments);
/// To all partitions. The reply is OK unless a partition fails.
understudy::key_set all_with_ok(std::span<const std::string_view> arguments);
}  // namespace routes

/// Returns the keys or partitions that a command accesses. `arguments` includes the command name.
/// Returns an empty set for an invalid command.
understudy::key_set key_set_of(std::span<const std::string_view> arguments);
/// Returns where a Redis command must be sent in a service with `partitions` partitions.
understudy::request_route route_of(std::span<const std::string_view> arguments,
                                   std::uint32_t partitions);

/// Finds the commands in a pipeline whose keys are written by a later command of the pipeline.
class pipeline_write_tracker {
 public:
  /// Adds a command. The caller adds the commands from last to first. Returns true if a later
  /// command writes a key that this command accesses. A command without keys, such as EXEC or
  /// DBSIZE, counts as accessing all keys.
  bool prepend(std::span<const std::string_view> arguments);

 private:
  std::set<std::string> written_keys_;
  bool writes_all_keys_ = false;
};

}  // namespace kv
