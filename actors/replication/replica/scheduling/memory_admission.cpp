#include "actors/replication/replica/scheduling/memory_admission.hpp"

#include "runtime/node/findings/finding_code.hpp"
#include "runtime/node/findings/notice_board.hpp"

namespace understudy {

std::optional<rejection> check_key_room(const node_context& node, const std::string& service,
                                        const partition_id& partition, std::size_t owned,
                                        bool is_delete,
                                        const std::function<bool(node_id)>& is_replica) {
  const auto full =
      node.memory->find_full_key_share(owned * partition.count, is_delete, is_replica);
  if (!full) return std::nullopt;
  // The finding outlasts the pause of a client that retries after its timeout.
  node.notices->replace("keys of " + service, {{finding_code::keys_full, {*full}, {service}}},
                        node.ports.clock->now() + 2 * node.timing.request_timeout);
  return rejection{
      message::Reason::OVERLOADED,
      "the memory for idempotency keys is nearly full on node " + *full +
          "; retry once older keys have expired, lower idempotency_seconds, or raise memory_max"};
}

}  // namespace understudy
