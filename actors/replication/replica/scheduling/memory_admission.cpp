#include "actors/replication/replica/scheduling/memory_admission.hpp"

#include "runtime/node/findings/notice_board.hpp"
#include "runtime/node/findings/notices.hpp"

namespace understudy {

std::optional<rejection> check_key_room(const node_context& node, const std::string& service,
                                        const key_request& key) {
  const auto full = node.memory->find_full_key_share(key);
  if (!full) return std::nullopt;

  // Keep the finding for two request timeouts, so that it does not vanish between a client's
  // retries.
  node.notices->replace("keys of " + service, {findings::keys_full({*full}, service)},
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
