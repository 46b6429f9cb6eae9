#pragma once
/// Giving up entries, the replica's side: what would be lost with them is noted in the loss
/// journal, durably, before they are cut.
///
/// Requests whose clients may have been answered before a majority had their entry are noted one
/// by one, with the request, as acknowledged; the rest of an entry as one loss, unacknowledged:
/// its clients were told no more than that the outcome is unknown.
/// A replica that is interrupted in between notes them again, which changes nothing, and that they
/// are cut does not yet mean that they are lost: if another replica that has them leads later they
/// are committed after all, and the journal says so.

#include "actors/leader_follower/recovery/epoch_history.hpp"
#include "actors/leader_follower/requests/client_sessions.hpp"
#include "actors/leader_follower/roles.hpp"
#include "runtime/node/context.hpp"
#include "runtime/service/partition.hpp"
#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/loss_journal/loss.hpp"

#include <functional>
#include <string>
#include <vector>

namespace understudy {

/// Of one entry; empty when it changed no record for a client.
std::vector<loss> losses_of(const log_entry& entry, const std::string& service,
                            const partition_id& partition, const node_context& node,
                            const std::string& reason);

namespace rules {

/// What a loss is, as far as a snapshot up to `end` can tell: its epochs and sessions. Uncertain:
/// the request was executed since, and may have changed nothing this time; or it may have been, and
/// its outcome is forgotten.
loss_state loss_state_from_snapshot(const loss_key& key, session_id session,
                                    request_sequence sequence, log_index snapshot_index,
                                    const epoch_history& history, const client_sessions& sessions);

}  // namespace rules

namespace truncation_journal {

/// True: everything after `last` is noted, and may be cut now. False: it is being noted, and
/// `then(noted)` is called afterwards, unless the role is over by then; noted: false when the disk
/// is full. While something is being noted already, `then` waits for that.
bool ensure_journaled_after(follower_actor* self, log_index last, const std::string& reason,
                            std::function<void(bool journaled)> on_done);

/// The leader lacks what is committed here, from entry `first` on: too many disks were lost or went
/// back in time. This replica may have the last copy, so nothing is cut: the entries are noted as
/// lost, its files are kept under other names, and it is rebuilt from the leader.
void handle_divergence(follower_actor* self, log_index first);

}  // namespace truncation_journal
}  // namespace understudy
