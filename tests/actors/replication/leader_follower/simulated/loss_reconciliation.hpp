#pragma once
/// Reconciles the loss journals with the outcomes that clients received and with the final records.

#include "actors/replication/losses/loss_files.hpp"
#include "tests/actors/replication/leader_follower/simulated/list_history.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace understudy::test {

using final_lists = std::map<std::string, std::vector<std::uint64_t>>;

/// A loss journal record of the list-append service.
struct journaled_loss {
  loss_key key;
  loss_kind kind = loss_kind::ACKNOWLEDGED;
  loss_state state = loss_state::LOST;
  std::string list;
  std::uint64_t item = 0;  ///< Set only for acknowledged losses.
};

/// Reads the loss journal in `directory`. Returns each loss once, in its latest state.
result<std::vector<journaled_loss>> read_journaled_losses(disk& where,
                                                          const std::string& directory);

/// Returns a description of the first violation, or nullopt if these rules hold:
/// - Every acknowledged item is in the final lists, or was an async write and is journaled as lost.
/// - Items journaled as lost are absent. Items journaled as survived or executed again are present.
/// - No item appears twice, and no rejected item appears.
///
/// Set `power_lost` if more replicas lost unsynced entries than the acknowledgement mode tolerates.
/// Acknowledged items may then be missing without a journal record.
std::optional<std::string> reconcile_losses(
    const list_history& history, const final_lists& there,
    const std::map<std::string, std::vector<journaled_loss>>& journals, bool power_lost = false);

}  // namespace understudy::test
