#pragma once
/// A request, or the rest of a log entry, that a replica gave up: what it was, when and where it
/// was executed, and why it was given up. In memory and as a record of the loss journal.
///
/// A loss is named by the entry that was given up and its place in it: the same wherever it is
/// noted, and however often. Marks say later what became of it. Times are wall clocks in ms.

#include <understudy/error.hpp>

#include "messages/ids.hpp"
#include "runtime/service/partition.hpp"

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "messages/loss.capnp.h"

namespace understudy {

using loss_kind = message::LossKind;
using loss_state = message::LossState;

struct loss_key {
  understudy::epoch epoch;
  log_index index;             ///< of the entry
  std::uint32_t position = 0;  ///< of the request in it
  friend constexpr auto operator<=>(const loss_key&, const loss_key&) = default;
};
/// The position of a loss that is no single request: everything else in its entry.
constexpr std::uint32_t rest_of_entry = UINT32_MAX;

struct loss {
  loss_key key;
  loss_kind kind = loss_kind::ACKNOWLEDGED;
  std::string service;
  partition_id partition;   ///< of the service
  std::string origin_node;  ///< node that executed it
  std::string node;         ///< node that notes it
  std::string reason;
  std::int64_t executed_at_ms = 0;
  std::int64_t lost_at_ms = 0;
  session_id session;
  request_sequence sequence;
  std::vector<std::string> keys;
  std::uint64_t type = 0;  ///< capnp type id of the request; 0: it is not kept
  std::string body;        ///< the request as a Cap'n Proto stream message
  /// Digest (records_digest) of the records at `keys`, as the others went on with them; 0: not
  /// known. With another one they were written since.
  std::uint64_t etag = 0;
};

struct loss_update {
  loss_key key;
  loss_state state = loss_state::LOST;
  std::int64_t wall_ms = 0;
};

/// What a loss is after a mark. Marks of replays are read after the replica's own, and may be
/// older: what the group itself has found not to be lost is never lost again.
loss_state next_loss_state(loss_state current, loss_state update);
/// Whether it is still to be replayed.
constexpr bool is_lost(loss_state state) {
  return state == loss_state::LOST || state == loss_state::REPLAY_REJECTED;
}

std::string to_string(loss_kind kind);
/// "lost", "executed again", ...
std::string to_string(loss_state state);

/// A message::LossEntry as a stream message.
std::string encode(const loss& record);
std::string encode(const loss_update& record);

struct loss_visitor {
  std::function<void(loss)> on_loss;
  std::function<void(const loss_update&)> on_update;
};
/// False: the bytes are no entry.
[[nodiscard]] bool decode_loss_entry(std::string_view bytes, const loss_visitor& visit);

/// The message of a loss, for printing.
void fill(message::Loss::Builder to, const loss& from);

}  // namespace understudy
