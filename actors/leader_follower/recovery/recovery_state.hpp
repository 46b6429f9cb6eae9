#pragma once
/// Whether a replica may vote: what it knows of its own past. Kept in a file of its own beside the
/// change log. Which nodes are voters: membership/membership.hpp. Who of the candidates gets a
/// vote: election/voting_rules.hpp.
///
/// A replica that lost its disk has forgotten what it voted for and acknowledged; counting it
/// would let a majority forget too. So an empty directory is `fresh` and votes for nobody. Either
/// it founds the group together with all other members, all of them fresh, or the group exists, and
/// it is `recovering`: it takes the log as any follower, but counts neither for votes nor for
/// commit nor for confirming a leadership, until a leader that was confirmed since by enough others
/// has seen it catch up (see leader-follower.md). A replica whose files are damaged becomes
/// recovering too. Each new directory has a random number, so that what was sent from a former one
/// is told apart.
///
/// A replica whose log is synced at intervals may forget what it acknowledged just before a power
/// loss, but no vote. So it notes under which run of the machine it writes; when it is opened under
/// another, without having been closed in order, it is recovering until a leader has seen it catch
/// up. It keeps its vote, and says with it that it is unsure (see rules::tally).
///
/// A disk may also go back in time: a backup was put back, or another replica's files were copied
/// here. Then the replica has forgotten entries and votes, and does not look like it. Once that is
/// noticed, it is recovering as one that lost its disk; but it still votes, as unsure, so that a
/// cluster of which all disks were put back can elect a leader.
///
/// Errors: not_found, corrupted, newer_format, what the disk reports.
/// Source: recovery in Viewstamped Replication Revisited (Liskov, Cowling 2012) 4.3; the case of
/// messages from before the loss: Michael et al., Recovering Shared Objects Without Stable Storage
/// (2017).

#include "actors/leader_follower/membership/configuration.hpp"
#include "messages/handlers.hpp"
#include "messages/ids.hpp"
#include "runtime/ports/disk.hpp"

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "messages/leader_follower.capnp.h"

namespace understudy {

enum class recovery_kind : std::uint8_t { fresh = 1, recovering = 2, member = 3 };

struct initial_member {
  node_id node;
  std::uint64_t disk_id = 0;
  friend constexpr auto operator<=>(const initial_member&, const initial_member&) = default;
};

struct recovery_state {
  recovery_kind kind = recovery_kind::member;
  std::uint64_t disk_id = 0;                    ///< the directory's own number; 0: unknown (tests)
  std::vector<initial_member> initial_members;  ///< of the group, when this replica founded it
  bool votes_intact = false;                    ///< recovering: only entries may be forgotten
  bool rolled_back = false;   ///< recovering: it is as it was once, votes may be forgotten too
  std::uint64_t boot_id = 0;  ///< disk::boot() while what was told may not be synced; 0: it is
  bool diverged =
      false;  ///< recovering: what is here is to be set aside, see truncation_journal.hpp
  bool witness = false;  ///< its entries are without data: it is never more than a witness
  bool is_copy = false;  ///< as read: the file is a copy, and may be older than the log

  /// It has everything that it acknowledged.
  bool counts_for_quorum() const { return kind == recovery_kind::member; }
  bool is_uncertain() const {
    return kind == recovery_kind::recovering && (votes_intact || rolled_back);
  }
  bool can_vote() const { return counts_for_quorum() || is_uncertain(); }
  /// It has everything that it acknowledged, again.
  void admit() {
    kind = recovery_kind::member;
    votes_intact = rolled_back = false;
  }
  /// Its disk is as it was once. One that had lost its disk before votes no more than then.
  void mark_rolled_back(std::uint64_t new_disk_id) {
    rolled_back = can_vote() || kind == recovery_kind::fresh;
    kind = recovery_kind::recovering;
    votes_intact = false;
    disk_id = new_disk_id;
  }
};

result<recovery_state> load_recovery_state(disk& storage, const std::string& path);
/// Durable on return; the former one is replaced as a whole.
status store_recovery_state(disk& storage, const std::string& path, const recovery_state& recovery);

class role_base;
/// Makes it this replica's standing, then calls `then`. A role that ends meanwhile waits for that:
/// the next one would go on with the former standing, whatever the disk says.
void persist_recovery_state(role_base* self, recovery_state next, std::function<void()> on_done);
/// Tells a newcomer, or a candidate that nobody elects, what this replica is.
typed_handler recovery_state_handler(role_base* self);
std::optional<recovery_state> read_recovery_state(message::RecoveryStateReply::Reader reply);

namespace rules {

enum class bootstrap_decision : unsigned char {
  wait,       ///< not all members have answered
  bootstrap,  ///< all are fresh
  join,       ///< another founded the group with this very directory
  recover,
};
/// `answers` of the other members, the newest of each.
bootstrap_decision decide_bootstrap(node_id self, const recovery_state& local_state,
                                    const std::map<node_id, recovery_state>& peer_states,
                                    std::size_t member_count);

/// The founders that another one has noted, this very directory among them; empty: none has.
std::vector<initial_member> find_initial_members(
    node_id self, const recovery_state& local_state,
    const std::map<node_id, recovery_state>& peer_states);

/// How many voters that are not recovering, the leader among them, must confirm a leadership so
/// that no vote which a lost disk has forgotten can have made a newer leader: they and
/// any majority that counts the lost one overlap.
constexpr std::size_t admission_quorum(std::size_t voters) {
  return voters - majority(voters) + 1;
}

}  // namespace rules
}  // namespace understudy
