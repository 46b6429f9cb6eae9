#pragma once
/// The memory limit's rule for a handler's changes, for all replication patterns: at the limit,
/// changes are rejected if they make the records larger. Deletes and overwrites go on.
///
/// The check runs after the handler and before the changes are kept, so a rejected request
/// certainly has no effect. The size of one request and its reply follows the limit too, and is
/// enforced while the handler runs (request_budget.hpp).

#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <string>

#include "messages/entity.capnp.h"

namespace understudy {

/// Returns request_limits::bytes_max on `node`. A nearly full log entry that grows by this many
/// bytes still fits into a frame of `frame_bytes`.
inline std::size_t request_bytes_max(const node_context& node, std::size_t frame_bytes) {
  return node.memory->request_bytes(frame_bytes / 8 * 5);
}

/// Calls execute(), with the room for the reply that `node` has at the moment. The other replies to
/// the same batch have `batch_bytes` so far.
inline execution_result execute_within_memory(const service& target,
                                              message::Request::Reader request,
                                              record_view& records, const node_context& node,
                                              request_limits limits, std::size_t batch_bytes) {
  limits.reply_room = node.memory->reply_room(share_id::of(request), batch_bytes);
  auto result = execute(target, request, records, node, limits);
  if (limits.reply_room != SIZE_MAX)
    node.memory->use_reply_reserve(share_id::of(request),
                                   result.reply.size() + result.tail.bytes.size());
  return result;
}

/// Returns `replies`, which reduce the room for further replies at `node` until they are delivered.
inline std::vector<frame> track_replies(const node_context& node, std::vector<frame> replies) {
  node.memory->track_replies(replies);
  return replies;
}

/// Returns the rejection for the changes in `view` if a replica lacks the memory, or nullopt.
/// `request_type` is the type id of the request, or 0 for a periodic task. `is_replica(node_id)`
/// returns true for the peers that store the partition's records.
template <class View, class IsReplica>
std::optional<rejection> check_memory(const node_context& node, const View& view,
                                      std::uint64_t request_type, IsReplica is_replica) {
  if (!view.has_changes()) return std::nullopt;
  if (view.counts_as_delete()) return std::nullopt;
  const bool is_background =
      request_type == 0 || request_type == capnp::typeId<message::OutboxRequest>();
  auto shortage = node.memory->find_shortage({view.bytes(), is_background, is_replica});
  if (!shortage || !view.adds_data()) return std::nullopt;
  return rejection{message::Reason::OUT_OF_MEMORY, std::move(*shortage)};
}

/// Returns the rejection for the new idempotency key of a write to `service` if a replica lacks the
/// memory, or nullopt.
std::optional<rejection> check_key_room(const node_context& node, const std::string& service,
                                        const key_request& key);

}  // namespace understudy
