#pragma once
/// The membership of a Raft group and the rules for single-server membership changes. This module
/// does no I/O, and defines the majority size for all quorum decisions.
///
/// A configuration is stored in a log entry and takes effect as soon as the entry is appended, even
/// before the commit. Truncating the entry restores the previous configuration. Until the log
/// contains a configuration, the initial members form the group. The first leader writes the
/// initial members into the log.
///
/// There are three kinds of members:
/// - A voter stores records, votes, counts toward quorums and may become leader.
/// - A witness votes and counts toward quorums, but receives log entries without record data and
///   never campaigns (thesis, 11.7.2).
/// - A learner only receives the log. Every added member starts as a learner.
///
/// Invariant: only one change is in progress at a time, and each change affects one node. Any two
/// majorities of consecutive configurations therefore overlap.
///
/// Source: Raft thesis (Ongaro 2014), 4.1 and 4.2, with the later correction that a leader must
/// commit an entry of its own epoch before changing the membership (raft-dev, "bug in single-server
/// membership changes", 2015).

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::raft {

/// The kind of a group member. A witness_learner is a learner that becomes a witness when promoted.
enum class member_kind : std::uint8_t { voter = 1, learner = 2, witness = 3, witness_learner = 4 };
std::string_view name_of(member_kind kind);
/// Decodes a member kind from a log entry, snapshot or message. Returns nullopt for a number that
/// this version does not know.
std::optional<member_kind> member_kind_of(std::uint32_t number);

struct group_member {
  node_id node;
  std::string name;
  member_kind kind = member_kind::voter;
  friend bool operator==(const group_member&, const group_member&) = default;
};

constexpr std::size_t members_max = 256;
constexpr std::size_t member_text_max = 256;  ///< Maximum bytes in a member's name.

/// An immutable list of group members, effective from one log entry onward.
class group_configuration {
 public:
  group_configuration() = default;
  group_configuration(log_index index, std::vector<group_member> members,
                      std::uint64_t assignment_version = 0);

  /// Returns the index of the configuration's log entry, or 0 for the initial members.
  log_index index() const { return index_; }
  /// Returns the newest version of the partition's assignment that the group has followed, or 0.
  std::uint64_t assignment_version() const { return assignment_version_; }
  const std::vector<group_member>& members() const { return members_; }  ///< Sorted by name.
  const group_member* find(node_id node) const;
  bool is_voter(node_id node) const;
  /// Returns true if `node` is a witness or a witness learner, and thus stores no records.
  bool is_witness(node_id node) const;
  /// Returns the ids of all members, with the voting members first.
  const std::vector<node_id>& nodes() const { return nodes_; }
  std::size_t voter_count() const { return voter_count_; }
  std::vector<node_id> voters() const;

  // Appends the snapshot encoding of the configuration to `to`.
  void save(std::string& to) const;
  /// Replaces the configuration with the output of save(). Returns false if the bytes are
  /// malformed.
  [[nodiscard]] bool load(std::string_view from);

 private:
  log_index index_;
  std::uint64_t assignment_version_ = 0;
  std::vector<group_member> members_;
  std::vector<node_id> nodes_;
  std::size_t voter_count_ = 0;
};

/// Formats the members, for example as "a, b; witness c; learner d".
std::string to_string(const group_configuration& config);

/// The configurations in a replica's log and snapshot, back to the oldest configuration that a log
/// truncation could restore.
class configuration_history {
 public:
  /// Sets the configuration that applies until the log or a snapshot provides a configuration.
  void set_initial(group_configuration initial);
  const group_configuration& latest() const { return history_.back(); }
  /// Returns the configuration in effect at `index`, which must not precede the last compact()
  /// index.
  const group_configuration& at(log_index index) const;
  /// Returns the number of configurations in entries after `index`.
  std::size_t count_after(log_index index) const;
  /// Adds the configuration of a newly appended log entry.
  void append(group_configuration config);
  /// Removes the configurations in entries after `last`. Returns true if any configuration was
  /// removed.
  bool truncate_after(log_index last);
  /// Discards the configurations that precede the configuration in effect at the committed `index`.
  void compact(log_index index);
  /// Replaces the history with the configuration from a snapshot.
  void restore(group_configuration from_snapshot);
  /// Returns true if `node` may become a candidate. Voters may campaign. So may a removed voter
  /// whose removal is not committed yet, because that node may hold the only up-to-date log (Raft
  /// thesis, 4.2.2).
  bool can_campaign(node_id node, log_index commit) const;
  /// Returns true if `node` is in neither the committed configuration nor the latest configuration.
  /// Returns false until a configuration entry is committed.
  bool is_removed(node_id node, log_index commit) const;

 private:
  std::deque<group_configuration> history_{group_configuration{}};  ///< Oldest first; never empty.
};

/// The action `keep` appends the unchanged members, to record a newer assignment version.
enum class conf_change_action : std::uint8_t { add, promote, remove, keep };

/// A requested membership change for the node `name`.
struct conf_change_spec {
  conf_change_action action = conf_change_action::add;
  std::string name;
  bool witness = false;  ///< For `add`: the node will become a witness when promoted.
};

/// The leader's view of the group, as input for evaluating a membership change.
struct conf_change_context {
  struct follower_status {
    node_id node;
    bool reachable = false;  ///< True if the follower replied within the check-quorum timeout.
    /// True if the follower lost data and does not count toward quorums again yet.
    bool recovering = false;
    duration lag{0};  ///< Age of the oldest entry that the follower lacks.
  };
  node_id leader;
  bool own_epoch_committed = false;
  log_index commit;
  duration lag_max{0};  ///< Maximum lag at which a learner may be promoted.
  std::vector<follower_status> followers;
};

enum class conf_change_outcome : std::uint8_t {
  propose,      ///< The leader should append a configuration entry with `new_members`.
  retry_later,  ///< The change is not possible yet, and the leader tries again.
  rejected,
};

struct conf_change_decision {
  conf_change_outcome outcome;
  std::string text;  ///< Why the change is not proposed.
  std::vector<group_member> new_members;
};

namespace rules {

/// Returns the size of the smallest majority of `voters` voters.
constexpr std::size_t majority(std::size_t voters) {
  return voters / 2 + 1;
}

/// Decides whether the leader may apply `change` to the configuration `current`.
conf_change_decision check_conf_change(const group_configuration& current,
                                       const conf_change_spec& change,
                                       const conf_change_context& context);

}  // namespace rules
}  // namespace understudy::raft
