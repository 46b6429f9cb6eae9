#pragma once
/// Which records a command touches, and which partition executes it where the service has more than
/// one. Pure.
///
/// All keys of a command must be in one partition. Keys with the same text between their first '{'
/// and the next '}' are in the same one, as with Redis Cluster. DBSIZE, KEYS, RANDOMKEY, FLUSHDB
/// and FLUSHALL are executed by all partitions, side by side. A SCAN walks through one after
/// another: its cursor is the partition times the slots of one, and the slot.

#include "runtime/service/key_set.hpp"

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>

namespace kv {

/// The part of a key that decides.
std::string_view hash_tag(std::string_view key);

/// `arguments`: with the command's name. Of a command that is wrong: nothing.
understudy::key_set key_set_of(std::span<const std::string_view> arguments);
understudy::request_route route_of(std::span<const std::string_view> arguments,
                                   std::uint32_t partitions);

/// Finds the commands of a pipeline whose records a later command writes.
class pipeline_write_tracker {
 public:
  /// Takes the commands from the last to the first. True: one after it writes what it touches. A
  /// command that names no keys, such as EXEC or DBSIZE, touches everything.
  bool prepend(std::span<const std::string_view> arguments);

 private:
  std::set<std::string> written_keys_;
  bool writes_all_keys_ = false;
};

}  // namespace kv
