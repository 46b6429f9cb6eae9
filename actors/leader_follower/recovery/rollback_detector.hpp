#pragma once
/// How far the disk of each replica is known to have got. A disk that goes back in time (an image
/// of it was put back) does not show it; the others remember.
///
/// Each replica has another `run` number whenever it is opened. A leader that hears a new one puts
/// two marks into the log: one names the run; the other, once the replica has the entry of the
/// first, says so. Whoever has that entry in its log then knows that this disk had got there since
/// that start. Leaders say so with their beats, candidates when they ask for votes, and a replica
/// that lacks what it has had is recovering, see recovery_state.hpp. Nobody notices a disk that
/// went back to a moment after the newest mark that is left. Snapshots keep no marks.
///
/// Invariant: a mark stays true when its entry is cut, so none is ever taken back.

#include "actors/leader_follower/election/voting_rules.hpp"
#include "actors/leader_follower/roles.hpp"
#include "messages/ids.hpp"

#include <cstdint>
#include <optional>
#include <vector>

#include "messages/leader_follower.capnp.h"

namespace understudy {

struct durable_mark {
  node_id node;
  std::uint64_t incarnation = 0;
  log_index announced_index;    ///< the entry that named this run first
  rules::log_position durable;  ///< this entry was durable there
};

/// By node, the newest of each.
class durable_marks {
 public:
  void update(const durable_mark& mark);
  const durable_mark* find(node_id node) const;

 private:
  std::vector<durable_mark> marks_;
};

namespace rules {

/// Whether a log lacks what its disk has had. Entries that a newer leader may have replaced do not
/// count.
bool is_rolled_back(const change_log& log, const log_position& durable);

/// What is to be told of a disk that has the log up to `match`, by the entry `next`; nullopt:
/// nothing new.
std::optional<durable_mark> new_mark(const durable_mark* previous, node_id node,
                                     std::uint64_t incarnation, const log_position& match,
                                     log_index next);

}  // namespace rules

/// Telling each other so, and finding out that the own disk went back.
namespace rollback_detector {

struct durable_position {
  node_id node;
  rules::log_position position;
};

/// What the log of this replica says of the others.
std::vector<durable_position> positions_from_log(const role_base& self);
/// And what they have acknowledged to this leader.
std::vector<durable_position> positions_from_progress(const leader_actor& self);

template <class Request>
void fill_positions(const std::vector<durable_position>& positions, Request request) {
  auto list = request.initDurablePositions(static_cast<unsigned>(positions.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setNode(positions[i].node.value);
    list[i].setIndex(positions[i].position.index.value);
    list[i].setEpoch(positions[i].position.epoch.value);
  }
}

/// With every beat: puts into the log what is new of the disks.
void tick(leader_actor* self);

/// False: this disk lacks what it has had. Then the replica becomes recovering, durably, and takes
/// nothing until it is.
bool check_local_disk(follower_actor* self,
                      capnp::List<message::DurablePosition>::Reader positions);

}  // namespace rollback_detector
}  // namespace understudy
