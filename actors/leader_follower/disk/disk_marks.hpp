#pragma once
/// How far the disk of each replica is known to have got. A disk that goes back in time (an image
/// of it was put back) does not show it; the others remember.
///
/// Each replica has another `run` number whenever it is opened. A leader that hears a new one puts
/// two marks into the log: one names the run; the other, once the replica has the entry of the
/// first, says so. Whoever has that entry in its log then knows that this disk had got there since
/// that start. Leaders say so with their beats, candidates when they ask for votes, and a replica
/// that lacks what it has had is recovering, see standing.hpp. Nobody notices a disk that went back
/// to a moment after the newest mark that is left. Snapshots keep no marks.
///
/// Invariant: a mark stays true when its entry is cut, so none is ever taken back.

#include "actors/leader_follower/election/voting_rules.hpp"
#include "actors/leader_follower/roles.hpp"
#include "messages/ids.hpp"

#include <cstdint>
#include <optional>
#include <vector>

#include "messages/leader_follower.capnp.h"

namespace us {

struct disk_mark {
  node_id node;
  std::uint64_t run = 0;
  log_index since;     ///< the entry that named this run first
  rules::log_end had;  ///< this entry was durable there
};

/// By node, the newest of each.
class disk_marks {
 public:
  void take(const disk_mark& mark);
  const disk_mark* find(node_id node) const;

 private:
  std::vector<disk_mark> marks_;
};

namespace rules {

/// Whether a log lacks what its disk has had. Entries that a newer leader may have replaced do not
/// count.
bool went_back(const change_log& own, const log_end& had);

/// What is to be told of a disk that has the log up to `match`, by the entry `next`; nullopt:
/// nothing new.
std::optional<disk_mark> new_mark(const disk_mark* known, node_id node, std::uint64_t run,
                                  const log_end& match, log_index next);

}  // namespace rules

/// Telling each other so, and finding out that the own disk went back.
namespace marking {

struct disk_had {
  node_id node;
  rules::log_end entry;
};

/// What the log of this replica says of the others.
std::vector<disk_had> known_to(const role_base& self);
/// And what they have acknowledged to this leader.
std::vector<disk_had> known_to_leader(const leader_actor& self);

template <class Request>
void tell(const std::vector<disk_had>& known, Request request) {
  auto list = request.initHad(static_cast<unsigned>(known.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setNode(known[i].node.value);
    list[i].setIndex(known[i].entry.index.value);
    list[i].setEpoch(known[i].entry.epoch.value);
  }
}

/// With every beat: puts into the log what is new of the disks.
void tick(leader_actor* self);

/// False: this disk lacks what it has had. Then the replica becomes recovering, durably, and takes
/// nothing until it is.
bool fits(follower_actor* self, capnp::List<message::DiskHad>::Reader had);

}  // namespace marking
}  // namespace us
