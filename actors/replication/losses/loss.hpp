#pragma once
/// The records of the loss journal, in which a replica keeps the writes that it executed and later
/// discarded. Such a write is called a loss. A loss usually describes one request. One further loss
/// can stand for all changes of a log entry that are not listed as individual requests. A record
/// holds the request, when and where the request was executed, and why the write was discarded.
///
/// A loss is identified by the discarded log entry and the request's position in that entry. This
/// key is the same on every node and in every attempt to journal the loss. A later loss_update
/// changes the state of a loss, for example when the write turns out to have survived. Times are
/// wall clock times in milliseconds.

#include <understudy/error.hpp>

#include "messages/ids.hpp"
#include "runtime/core/records/partition.hpp"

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
  log_index index;             ///< Index of the discarded log entry.
  std::uint32_t position = 0;  ///< Position of the request within the entry.
  friend constexpr auto operator<=>(const loss_key&, const loss_key&) = default;
};
/// A special value of loss_key::position. The loss then stands for the remainder of a discarded log
/// entry: all changes that the loss journal does not list as individual requests.
constexpr std::uint32_t rest_of_entry = UINT32_MAX;

struct loss {
  loss_key key;
  loss_kind kind = loss_kind::ACKNOWLEDGED;
  std::string service;
  partition_id partition;
  std::string origin_node;  ///< The node that executed the request.
  std::string node;         ///< The node that recorded the discarded write in its loss journal.
  std::string reason;
  std::int64_t executed_at_ms = 0;
  std::int64_t lost_at_ms = 0;
  session_id session;
  request_sequence sequence;
  std::vector<std::string> keys;
  /// Cap'n Proto type id of the request, or 0 if the request was not retained.
  std::uint64_t type = 0;
  std::string body;  ///< The request as a serialized Cap'n Proto message.
  /// Hash (see records_digest) of the records at `keys` as the replication group held them after
  /// discarding the write, or 0 if unknown. If the current hash differs, the records were written
  /// since.
  std::uint64_t etag = 0;
  /// True if other changes of the request have taken effect, which a replay would repeat.
  bool is_partial = false;
};

/// A change to the state of a discarded write in the loss journal, for example from lost to
/// survived.
struct loss_update {
  loss_key key;
  loss_state state = loss_state::LOST;
  std::int64_t wall_ms = 0;
};

/// Returns the state of a discarded write after `update` is applied to the state `current`. A
/// pending or rejected replay (re-execution of the lost write) never overrides the states
/// `survived` and `executed again`. The reason is that updates from replays are read last, but may
/// be older than the replica's own updates.
loss_state next_loss_state(loss_state current, loss_state update);
/// Returns true if the write is still lost and is eligible for replay.
constexpr bool is_lost(loss_state state) {
  return state == loss_state::LOST || state == loss_state::REPLAY_REJECTED;
}

std::string to_string(loss_kind kind);
/// Returns the state as shown to operators, such as "lost" or "executed again".
std::string to_string(loss_state state);

/// Encodes a journal record as a serialized message::LossEntry.
std::string encode(const loss& record);
std::string encode(const loss_update& record);

struct loss_visitor {
  std::function<void(loss)> on_loss;
  std::function<void(const loss_update&)> on_update;
};
/// Decodes a message::LossEntry and passes the contents to `visit`. Returns false if the bytes are
/// malformed.
[[nodiscard]] bool decode_loss_entry(std::string_view bytes, const loss_visitor& visit);

/// Copies a loss into a Cap'n Proto message, for storing or printing.
void fill(message::Loss::Builder to, const loss& from);

}  // namespace understudy
