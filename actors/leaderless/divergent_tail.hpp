#pragma once
/// Entries that an owner takes back when it comes back: pure.
///
/// An owner that is killed may have written its last entries to its disk and sent them to nobody.
/// Their clients were told nothing, and have gone to the next owner, which has executed their
/// requests. With both entries a counter would count twice. So whoever comes back, and finds that
/// all other owners have gone on without its last entries, removes these from its log. Not while
/// one of the others is missing: that one may have them, and then a client may have been told.

#include "actors/multi_writer/log_directory.hpp"
#include "actors/multi_writer/store.hpp"

#include <vector>

namespace understudy::leaderless {

/// From where on the log is to be cut: none: nowhere. `others`: what each other owner has.
log_index first_divergent_index(const multi_writer::log_directory& log,
                                const multi_writer::store::local_tail& tail,
                                const std::vector<crdt::version_vector>& peer_vectors);

}  // namespace understudy::leaderless
