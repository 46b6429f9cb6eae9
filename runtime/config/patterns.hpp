#pragma once
/// The patterns of replication, as the configuration, commands and the data directory know them:
/// one row each. How a pattern's seat is started stands in actors/node/program.cpp.

#include "runtime/service/acknowledgement.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace understudy {

enum class replication_pattern : unsigned char { none, leader_follower, leader_leader, leaderless };

/// How people speak of a pattern's replicas, in status, events, errors and what commands print.
struct pattern_labels {
  std::string_view leader_role;    ///< role of a replica that executes clients' requests
  std::string_view follower_role;  ///< what any other one is
  std::string_view leader_verb;    ///< "a leads"
  std::string_view follower_verb;  ///< "b follows"
  std::string_view leader_column;  ///< over the names of those that execute
  std::string_view
      lead_unsupported;  ///< behind the service's name: why `lead` chooses nobody; empty: it does
  std::string_view members_unsupported;  ///< likewise: why `members` changes nothing
};

struct pattern_traits {
  /// A key of [service.NAME] that the pattern refuses, whatever its value, or with one value.
  struct rejected_key {
    std::string_view key;
    std::string_view value;   ///< empty: any
    std::string_view reason;  ///< and what to do
  };

  replication_pattern pattern;
  std::string_view name;
  acknowledgement acknowledge;  ///< unless the configuration says otherwise
  std::span<const rejected_key> rejected_keys;
  /// Behind the service's name: where a node has the service's files. No pattern takes those of
  /// another for its own. nullopt: it has none.
  std::optional<std::string_view> directory_suffix;
  pattern_labels labels;
  bool read_lease = false;       ///< unless the configuration says otherwise
  bool has_read_policy = false;  ///< false: the key `reads` only states what holds anyway

  std::string directory(const std::string& service) const {
    return service + std::string{directory_suffix.value_or("")};
  }
};

std::span<const pattern_traits> all_patterns();
const pattern_traits& traits_of(replication_pattern pattern);

}  // namespace understudy
