#pragma once
/// Reads the loss journals of several data directories into one list. A loss journal records writes
/// that replication discarded. A write that appears in two journals appears twice in the list. Each
/// element also says whether the write has been replayed (submitted again).

#include <understudy/app.hpp>

#include "actors/replication/losses/conflict_list.hpp"
#include "actors/replication/losses/loss_files.hpp"
#include "runtime/core/transport/message.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

struct listed_loss {
  std::string directory;  ///< The directory of the journal that records this lost write.
  loss record;
  loss_state state = loss_state::LOST;
  /// The service of the lost request.
  const service* owner = nullptr;
  /// The keys of `record`, formatted by record_kinds::display_key().
  std::vector<std::string> display_keys = {};

  /// Returns true if the lost request was executed by a node other than the one that journaled this
  /// entry. The executing node's loss journal also has the entry, unless that node lost its disk.
  bool is_copy() const { return record.origin_node != record.node; }
};

struct loss_list {
  std::vector<listed_loss> losses;  ///< Ordered by journal, then by execution order.
  /// The number of lost writes that the loss journals dropped to stay within their size limit.
  std::uint64_t dropped = 0;
  std::uint64_t unreadable_bytes = 0;  ///< The size of corrupt or truncated journal data.
  struct service_conflicts {
    std::string service;
    conflict_list list;  ///< The keys are formatted by record_kinds::display_key().
  };
  /// The conflicts between concurrent writes, with one element per loss journal that lists any.
  std::vector<service_conflicts> write_conflicts;
};

/// Appends the loss journals of all services in the data directory `data` to `list`. Returns
/// errc::not_found if `data` is not the data directory of a node, errc::newer_format for an
/// unsupported file format, or a disk error.
status load_losses(loss_list& list, const app& application, const std::string& data);

/// Formats the first four keys that the lost write modified, for text output.
std::string format_keys(const listed_loss& entry);

/// A lost request in the form in which a client would send it.
struct lost_request {
  std::string name;       ///< For example "Add". "-" if the journal did not store the request.
  std::string json = {};  ///< Empty if the program cannot decode the request.
  /// The request that replays the write. Absent if only the program itself can send the request.
  std::optional<http_request> replay = {};
};
lost_request decode_request(const listed_loss& entry);

}  // namespace understudy
