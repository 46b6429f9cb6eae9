#pragma once
/// Counts the memory that the stored work of one service takes on this node, by destination and by
/// entity, over all local replicas. Part of the work index. backlog_rules.hpp has the limits.
///
/// | record | destination | entity |
/// |---|---|---|
/// | a message in a channel | `SERVICE/PARTITION` | the sender |
/// | a pending effect, or its dead letter | destination_of_effect() | the sender |
/// | a fan-out | `fan_out_destination` | the sender |
/// | a message that is set aside | `aside_destination` | the receiver |
/// | any other dead letter | `dead_letter_destination` | the receiver |
///
/// The handlers of messages are never refused, so a record also counts for its *origin*: the sender
/// and the receiver of the first message in the chain that has led to it. It also counts for that
/// sender with all its receivers, and then for the entity. The first of the three that holds much
/// takes the blame alone, so that it cannot use up the room of one that others share.
///
/// Timers do not count. Like rows, they are data that an entity keeps on purpose.

#include "actors/entity/work/backlog_rules.hpp"
#include "runtime/service/hidden_keys.hpp"
#include "runtime/storage/state/keyed_hash.hpp"

#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "messages/entity.capnp.h"

namespace understudy::entities {

inline constexpr std::string_view fan_out_destination = "fan-outs";
inline constexpr std::string_view aside_destination = "set aside";
inline constexpr std::string_view dead_letter_destination = "dead letters";

/// Returns the id of the origin with the given services and owner_name()s.
std::uint64_t origin_id(std::string_view from_service, std::string_view sender,
                        std::string_view to_service, std::string_view receiver);
/// Returns the id of all origins that have the same sender as `origin`.
std::uint64_t sender_of_origin(std::uint64_t origin);
/// Returns the origin_id() of the first message in the chain that has led to the message `sent`.
std::uint64_t origin_of(message::StoredMessage::Reader sent);
/// Returns the name under which the ledger counts an origin. It differs from each owner_name().
std::string origin_name(std::uint64_t id);

class backlog_ledger {
 public:
  explicit backlog_ledger(std::uint32_t partitions)
      : charges_(partitions), by_partition_(partitions) {}

  /// Records that the hidden record `key` of `partition` now has `value`, or was erased.
  void update(std::uint32_t partition, const hidden_key& key,
              std::optional<std::string_view> value);
  /// Forgets all records of `partition`.
  void reset(std::uint32_t partition);

  std::uint64_t bytes() const { return bytes_; }
  std::uint64_t bytes_in(std::uint32_t partition) const { return by_partition_.at(partition); }
  /// Returns the usage of `destination` and of the entity with the owner_name() `entity`, as if the
  /// node had no other service.
  backlog_usage usage(std::string_view destination, std::string_view entity) const;
  /// Returns the services to which this node has seen the service send a message, not an answer.
  const std::set<std::string, std::less<>>& fed_services() const { return fed_services_; }
  /// Returns the owner_name() or origin_name() of each of the few that hold much of bytes().
  const std::set<std::string>& largest_holders() const { return largest_holders_; }

 private:
  /// What one record has added. The commit hook does not report the value of an erased record.
  struct charge {
    std::uint64_t destination = 0;
    std::array<std::uint64_t, 3> holders = {};  ///< Those for which the record counts, and then 0.
    std::uint64_t bytes = 0;
  };
  /// Bytes by the hash of a name, which takes less memory than the name. Has no entry of 0.
  using totals = std::unordered_map<std::uint64_t, std::uint64_t>;

  bool is_small(std::string_view holder) const;
  void note_if_large(const std::string& entity);
  void refund(std::uint32_t partition, const charge& ended);

  keyed_hash hash_;
  /// By partition, and then by the hash of the record's name.
  std::vector<std::unordered_map<std::uint64_t, charge>> charges_;
  std::vector<std::uint64_t> by_partition_;
  totals by_destination_;
  totals by_entity_;
  std::uint64_t bytes_ = 0;
  std::set<std::string> largest_holders_;
  std::set<std::string, std::less<>> fed_services_;
};

}  // namespace understudy::entities
