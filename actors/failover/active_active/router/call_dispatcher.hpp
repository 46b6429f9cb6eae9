#pragma once
/// Holds the pending requests (calls) of a router, the client-side load balancer, and sends them to
/// the nodes that can execute them (targets). Each send of a call to a target is an attempt.
///
/// The dispatcher chooses a target for each attempt, numbers the attempt in that target's session,
/// and maps replies back to calls. The router decides when an attempt is made. The dispatcher is
/// the only writer of `target::next_sequence` and `target::in_flight`.
///
/// Invariant: each entry of `target::in_flight` refers to an attempt of a pending call.
///
/// Sends SubmitBatch, with one request per batch.

#include "actors/client/client_channel.hpp"
#include "actors/failover/active_active/router/call.hpp"
#include "actors/failover/active_active/router/target_monitor.hpp"
#include "actors/failover/active_active/router/targets.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy {

class call_dispatcher {
 public:
  using fill_request = std::function<void(message::Request::Builder)>;

  /// Identifies the pending request, and the attempt to send it, that a node's reply refers to. A
  /// new attempt for the same request invalidates the reference `replied`.
  struct match {
    request_sequence id;
    call& pending;
    attempt& replied;
  };

  /// All references must outlive the dispatcher. `idempotent_types` holds the ids of the request
  /// types that may be executed twice. The dispatcher reports failed sends to `monitor`.
  call_dispatcher(client_channel channel, target_table& targets, target_monitor& monitor,
                  const std::set<std::uint64_t>& idempotent_types);

  /// Adds the request `id` and sends the request to a node, if a node is available. `fill` sets the
  /// type and body of the request.
  call& start(request_sequence id, const fill_request& fill, std::chrono::milliseconds timeout,
              std::size_t words_hint);

  /// Sends the request `pending` to one more node. Skips nodes where an earlier attempt of the
  /// request has neither timed out nor been rejected. Prefers healthy nodes, and among equally
  /// healthy nodes prefers those that the request has not tried.
  /// @returns false if no node could be reached.
  bool send_to_any(request_sequence id, call& pending);

  /// Repeats the newest attempt with the same session and sequence number, so that the target
  /// deduplicates the request. A target that has lost the session rejects the request.
  void resend(call& pending);

  /// Returns true if a healthy target exists that the call has not tried.
  bool has_untried_target(const call& pending);

  /// Records that the target has rejected the attempt and will never execute the attempt.
  void mark_rejected(attempt& rejected);

  /// Removes the pending call `id`. Later replies to its attempts find no match.
  void remove(request_sequence id);

  /// Returns the call `id`, or null if the call is complete.
  call* find(request_sequence id);

  /// Returns the attempt that was sent to the node `target_index` with the number `sequence`.
  /// Returns nullopt if the router no longer expects a reply to that attempt.
  std::optional<match> find_attempt(std::size_t target_index, request_sequence sequence);

  /// Returns the request id of each attempt that still awaits a reply from the node `target_index`,
  /// oldest attempt first.
  std::vector<request_sequence> calls_at(std::size_t target_index) const;

  /// Gives access to the pending calls as pairs of id and call.
  std::size_t size() const { return calls_.size(); }
  auto begin() { return calls_.begin(); }
  auto end() { return calls_.end(); }

 private:
  frame reencode(const call& pending, const target& receiver) const;
  bool send_attempt(request_sequence id, call& pending, std::size_t target_index);

  client_channel channel_;
  target_table& targets_;
  target_monitor& monitor_;
  const std::set<std::uint64_t>& idempotent_types_;
  std::unordered_map<request_sequence, call> calls_;
};

}  // namespace understudy
