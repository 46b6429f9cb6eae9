#pragma once
/// The way from a node to the owner that executes a partition's requests.
///
/// Part of a seat's actor, on every node. Each owner tells all nodes what it can do, whenever that
/// changes; and whoever asks it: this does when it hears the owner anew, and each second while
/// requests come, as messages may be lost. An owner that the heartbeat monitor suspects can do
/// nothing. So all nodes go to the same owner, but for the moments in which they have heard
/// different things. A node that has just started hears the owners one after another. It passes
/// over none that it has not heard yet, for start_patience: two owners would get its first
/// requests.

#include "actors/leaderless/preference_list.hpp"
#include "runtime/health/node_status.hpp"
#include "runtime/node/node_actor.hpp"

#include <functional>
#include <map>
#include <vector>

namespace us::leaderless {

class replica_tracker {
 public:
  using ability = message::ReplicaAvailability::Ability;

  static constexpr duration startup_timeout = std::chrono::milliseconds{300};

  /// `table`: stands for the table of owners that this node goes by. `changed`: executor() or
  /// answering() is another one.
  replica_tracker(node_actor& self, const std::vector<node_id>& replicas, std::uint64_t table,
               std::function<void()> changed);

  node_id executor() const { return executor_; }
  /// Every owner that answers requests, if only why it executes none; the first choice first.
  std::vector<node_id> answering() const;
  /// Whether the one before it lives: it was silent, cut off, or said that it cannot.
  bool former_lives() const { return former_lives_; }
  /// Every owner that lives has said what it can do.
  bool complete() const;

  /// A majority of all nodes, owners or not, goes by this table. Otherwise a node with a wrong file
  /// might be the only owner by its own table, and found a second store.
  bool table_agreed() const;
  /// A node that has said that it goes by another one; none: no node has.
  node_id of_another_table() const;
  /// Asks the nodes that have not agreed, a few times a second.
  void seek_agreement();

  // -- what the seat hears
  void heard(const node_status_changed& change);
  void heard(message::ReplicaAvailability::Reader state, const sender& from);
  /// A request came.
  void used() { used_ = true; }
  /// Asks those that have not answered for a second; all, if a request came meanwhile.
  void tick();

  // -- of this node, if it is an owner
  ability own() const { return own_; }
  /// Tells all nodes when it is another.
  void become(ability now);
  void tell(const us::address& asker) const { say(asker, false, true); }
  /// Its seat ends: tells all nodes.
  void leave();

 private:
  void say(const us::address& to, bool ended, bool is_reply = false) const;
  void say_to_all(bool ended) const;
  replica_status* find(node_id node);

  void learn(replica_status& of, ability now, bool died = false);
  node_id choose();
  void ask(replica_status& of, bool leaves = false);

  node_actor& self_;
  std::vector<replica_status> replicas_;
  std::uint64_t table_;
  std::function<void()> changed_;

  ability own_ = ability::NONE;
  node_id executor_;
  bool former_lives_ = true;
  time_point asked_{};
  std::map<node_id, bool> agrees_;  ///< with the table, as each other node has said last
  time_point sought_{};
  bool waits_ = false;  ///< start_patience has begun
  bool used_ = false;
  bool other_table_told_ = false;
};

}  // namespace us::leaderless
