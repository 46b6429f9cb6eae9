#pragma once
/// The path of a request under every replication pattern, and the order of its refusals:
///
/// 1. The pattern answers a retry with its earlier outcome. All refusals come later, because a
///    request that has already run must never be reported as rejected.
/// 2. admit() refuses a request whose handler must not run.
/// 3. run() runs the handler on a view, which holds its changes. A read ends here.
/// 4. admit_write() checks that the replicas have room for the changes. These are still in the
///    view, so a rejected request certainly has no effect.
/// 5. The pattern checks the backlog of its log, and appends the changes. The backlog comes last,
///    because it drains by itself, and must not hide a cause that lasts.

#include "actors/replication/replica/requests/idempotency_rules.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/node/telemetry/handler_timer.hpp"
#include "runtime/service/execute.hpp"

#include <array>
#include <span>

#include "messages/entity.capnp.h"

namespace understudy {

/// Returns request_limits::bytes_max on `node`. A nearly full log entry that grows by this many
/// bytes still fits into a frame of `frame_bytes`.
inline std::size_t request_bytes_max(const node_context& node, std::size_t frame_bytes) {
  return node.memory->request_bytes(frame_bytes / 8 * 5);
}

/// Overlaps the cache misses of a batch's record lookups. One at a time, these misses take a fifth
/// of a pipelined read. Call before executing the request at `position`.
template <class Records>
void prefetch_records(const Records& records, const capnp::List<message::Request>::Reader& requests,
                      unsigned position) {
  constexpr unsigned group_size = 32;
  if (position % group_size != 0 || position + 1 == requests.size()) return;
  std::array<std::uint64_t, group_size> hashes;
  std::size_t count = 0;
  for (auto i = position; i < std::min(position + group_size, requests.size()); ++i)
    if (const auto hash = requests[i].getKeyHash(); hash != 0) hashes[count++] = hash;
  if (count > 1) records.prefetch(std::span{hashes}.first(count));
}

/// Returns the rejection of a write for which the disks of the nodes `lacking` have no room.
rejection disk_reserve_rejection(const node_context& node, std::span<const node_id> lacking);

/// Returns the rejection for the changes in `view` if a replica lacks the memory, or if no majority
/// of `voters` has the disk space. `request_type` is the type id of the request, or 0 for a
/// periodic task. `is_replica(node_id)` returns true for the peers that store the partition's
/// records.
template <class View, class IsReplica>
std::optional<rejection> check_room(const node_context& node, const View& view,
                                    std::uint64_t request_type, IsReplica is_replica,
                                    std::span<const node_id> voters) {
  if (!view.has_changes() || view.counts_as_delete()) return std::nullopt;
  const auto bytes = view.bytes();
  const bool is_background =
      request_type == 0 || request_type == capnp::typeId<message::OutboxRequest>();

  // At the memory limit, overwrites go on too, unless they make the records larger.
  auto shortage = node.memory->find_shortage({bytes, is_background, is_replica});
  if (shortage && view.adds_data())
    return rejection{message::Reason::OUT_OF_MEMORY, std::move(*shortage)};

  // Background work and changes that add no data get a small part of the disks' reserve, because
  // they often lead to deletes, or to a compaction that frees space.
  const auto is_majority_left = [&](const std::vector<node_id>& lacking) {
    return lacking.empty() || 2 * lacking.size() < voters.size();
  };
  const auto lacking = node.disk_space->find_shortage(voters, bytes, false);
  if (is_majority_left(lacking)) return std::nullopt;
  const bool may_use_reserve = is_background || !view.adds_data();
  if (may_use_reserve && is_majority_left(node.disk_space->find_shortage(voters, bytes, true)))
    return std::nullopt;
  return disk_reserve_rejection(node, lacking);
}

/// Runs the new requests of one slice.
struct request_runner {
  const node_context& node;
  const service& target;
  handler_timer& handler_times;
  request_limits limits;                ///< A tail also needs Request.acceptsTail.
  const char* marker_reason = nullptr;  ///< Set during a restore or a freeze.
  std::size_t replied_bytes = 0;        ///< The size of the replies so far. The pattern adds to it.
  /// The value of `replied_bytes` at which the remaining requests are rejected.
  std::size_t replied_bytes_max = SIZE_MAX;
  bool has_temporary_keys = false;  ///< If false, a temporary key lasts as long as any other.

  /// Returns why the handler of `request` must not run, or nullopt. `refusal` is the reason that
  /// the scheduler or the pattern has found, or null.
  std::optional<rejection> admit(const message::Request::Reader& request,
                                 const rejection* refusal) const;
  /// Runs the handler, with the room for the reply that the node has at the moment. After an error,
  /// the caller must discard the changes in `view`.
  execution_result run(const message::Request::Reader& request, request_view_base& view) const;

  /// Returns why the replicas cannot store the changes in `view`, or nullopt. `bytes` is their size
  /// together with `reply`. `log_refusal` is the pattern's reason why its log cannot store them.
  /// See check_room() for the other parameters.
  template <class View, class IsReplica>
  std::optional<rejection> admit_write(const message::Request::Reader& request, const View& view,
                                       std::string_view reply, std::size_t bytes,
                                       const std::optional<rejection>& log_refusal,
                                       IsReplica is_replica,
                                       std::span<const node_id> voters) const {
    if (bytes > limits.bytes_max)
      return rejection{message::Reason::UNPROCESSABLE, too_large_message(bytes, limits.bytes_max)};
    if (log_refusal) return log_refusal;
    if (auto refused = check_room(node, view, request.getType(), is_replica, voters))
      return refused;
    if (request.getIdempotencyKey() == 0) return std::nullopt;

    const auto holder = share_id::of(request);
    const bool is_temporary = has_temporary_keys && request.getTemporaryKeySeconds() > 0;
    return check_key_room(
        {.holder = holder,
         .kind = is_temporary ? key_kind::temporary : kind_of_lasting_key(reply, holder),
         .is_delete = view.has_changes() && view.counts_as_delete(),
         .is_replica = is_replica});
  }

 private:
  std::optional<rejection> check_key_room(const key_request& key) const;
};

}  // namespace understudy
