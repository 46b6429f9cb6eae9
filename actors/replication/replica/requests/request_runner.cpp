#include "actors/replication/replica/requests/request_runner.hpp"

#include "actors/replication/replica/reporting.hpp"
#include "runtime/node/findings/notice_board.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/service/import_records.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace understudy {

rejection disk_reserve_rejection(const node_context& node, std::span<const node_id> lacking) {
  return {message::Reason::DISK_FULL,
          fmt::format("no space left on the disks of {}, apart from the reserve; free some space, "
                      "or add nodes: reads and deletes still work",
                      fmt::join(names_of(node, lacking), ", "))};
}

std::optional<rejection> request_runner::admit(const message::Request::Reader& request,
                                               const rejection* refusal) const {
  if (refusal != nullptr) return *refusal;
  if (marker_reason != nullptr)
    if (auto blocked = reject_for_marker(marker_reason, request)) return blocked;
  if (replied_bytes < replied_bytes_max) return std::nullopt;
  return rejection{message::Reason::OVERLOADED,
                   "the replies to this batch are too large: send fewer requests at a time"};
}

execution_result request_runner::run(const message::Request::Reader& request,
                                     request_view_base& view) const {
  auto granted = limits;
  granted.allows_tail = limits.allows_tail && request.getAcceptsTail();
  granted.reply_room = node.memory->reply_room(share_id::of(request), replied_bytes);
  auto result = handler_times.run([&] { return execute(target, request, view, node, granted); });
  if (granted.reply_room != SIZE_MAX)
    node.memory->use_reply_reserve(share_id::of(request),
                                   result.reply.size() + result.tail.bytes.size());

  // execute() stops a read at its first change. A conditional write may have made none.
  if (limits.read_only && !view.is_read_only() && !result.error)
    result = {{}, rejection{message::Reason::NOT_READ_ONLY, not_a_read_text}};
  return result;
}

std::optional<rejection> request_runner::check_key_room(const key_request& key) const {
  const auto full = node.memory->find_full_key_share(key);
  if (!full) return std::nullopt;

  // Keep the finding for two request timeouts, so that it does not vanish between a client's
  // retries.
  node.notices->replace("keys of " + target.name(), {findings::keys_full({*full}, target.name())},
                        node.ports.clock->now() + 2 * node.timing.request_timeout);

  // The lifetime of a temporary key is the client's choice, so no setting can shorten it.
  const auto* cure = key.kind != key_kind::temporary
                         ? "lower idempotency_seconds, or raise memory_max"
                         : "or raise memory_max";
  return rejection{message::Reason::OVERLOADED,
                   "the memory for idempotency keys is nearly full on node " + *full +
                       "; retry once older keys have expired, " + cure};
}

}  // namespace understudy
