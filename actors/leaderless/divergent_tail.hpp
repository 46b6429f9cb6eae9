#pragma once
/// Finds the divergent tail of a restarted leaderless replica's log. Pure: no actor, no I/O.
///
/// A replica that crashes may have stored its last entries without sending them to any peer. The
/// clients got no reply and retried at the next replica, which executed the requests again. Keeping
/// both entries would increment a counter twice. The restarted replica therefore truncates the
/// entries that no peer has. Truncation requires a status from every peer: a missing peer may have
/// the entries, in which case a client may have received an acknowledgement.

#include "actors/multi_writer/log_directory.hpp"
#include "actors/multi_writer/store.hpp"

#include <vector>

namespace understudy::leaderless {

/// Returns the first index to truncate, or none if the whole log is kept. `peer_vectors` has the
/// version vector of each other replica.
log_index first_divergent_index(const multi_writer::log_directory& log,
                                const multi_writer::store::local_tail& tail,
                                const std::vector<crdt::version_vector>& peer_vectors);

}  // namespace understudy::leaderless
