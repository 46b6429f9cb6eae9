#pragma once
/// Strong types for the ids and counters that messages carry. The types are not interchangeable, so
/// comparing an epoch (Raft term) with a log index is a compile error.

#include <compare>
#include <cstdint>
#include <functional>
#include <string>

namespace understudy {

/// A 64-bit unsigned number with its own type. `Tag` only distinguishes the types.
template <class Tag>
struct strong_number {
  /// The number. 0 means "none".
  std::uint64_t value = 0;

  friend constexpr auto operator<=>(const strong_number&, const strong_number&) = default;
  /// Returns the number plus one.
  constexpr strong_number next() const { return {value + 1}; }
  /// Returns the number minus one. The number must not be 0.
  constexpr strong_number previous() const { return {value - 1}; }
  /// Returns true if the number is 0.
  constexpr bool is_none() const { return value == 0; }
};

/// Identifies a cluster node by the hash of the node's name (see node_id_of). 0 means no node.
using node_id = strong_number<struct node_tag>;
/// Identifies an addressable actor on a node by the hash of the actor's public name. 0 means no
/// actor.
using actor_key = strong_number<struct actor_tag>;
/// Raft's term, which increases with every change of leadership. 0 precedes the first election.
using epoch = strong_number<struct epoch_tag>;
/// The position of an entry in a change log, starting at 1. 0 precedes the first entry.
using log_index = strong_number<struct log_tag>;
/// Identifies a client's session with a replication group. Requests are numbered per session. 0
/// means no session.
using session_id = strong_number<struct session_tag>;
/// Numbers the requests of one client, starting at 1.
using request_sequence = strong_number<struct sequence_tag>;
/// A random number that distinguishes clusters of the same name. 0 means unknown.
using cluster_id = strong_number<struct cluster_tag>;

/// Hashes a name to an id. The id is never 0, and is stable across processes and program versions.
node_id node_id_of(std::string_view name);
/// Hashes an actor's public name to a key, with the same guarantees as node_id_of().
actor_key actor_key_of(std::string_view name);

/// The source or destination of a frame: an actor on a node.
struct address {
  /// The node on which the actor runs.
  node_id node;
  /// The actor's key in the registry of that node.
  actor_key actor;
  friend constexpr auto operator<=>(const address&, const address&) = default;
};

/// Formats `number` in decimal.
template <class Tag>
std::string to_string(strong_number<Tag> number) {
  return std::to_string(number.value);
}

}  // namespace understudy

/// @cond
template <class Tag>
struct std::hash<understudy::strong_number<Tag>> {
  std::size_t operator()(understudy::strong_number<Tag> number) const noexcept {
    return std::hash<std::uint64_t>{}(number.value);
  }
};

template <>
struct std::hash<understudy::address> {
  std::size_t operator()(const understudy::address& a) const noexcept {
    return std::hash<std::uint64_t>{}(a.node.value * 31 + a.actor.value);
  }
};
/// @endcond
