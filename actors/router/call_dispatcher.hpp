#pragma once
/// Holds the pending calls of a router and sends their attempts to the targets.
///
/// The dispatcher chooses a target for each attempt, numbers the attempt in that target's session,
/// and maps replies back to calls. The router decides when an attempt is made. The dispatcher is
/// the only writer of `target::next_sequence` and `target::in_flight`.
///
/// Invariant: each entry of `target::in_flight` refers to an attempt of a pending call.
///
/// Sends SubmitBatch, with one request per batch.

#include "actors/client/client_channel.hpp"
#include "actors/router/call.hpp"
#include "actors/router/target_monitor.hpp"
#include "actors/router/targets.hpp"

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

  /// The attempt that a reply refers to. A new attempt of the call invalidates `replied`.
  struct match {
    request_sequence id;
    call& pending;
    attempt& replied;
  };

  /// All references must outlive the dispatcher. `idempotent_types` holds the ids of the request
  /// types that may be executed twice. The dispatcher reports failed sends to `monitor`.
  call_dispatcher(client_channel channel, target_table& targets, target_monitor& monitor,
                  const std::set<std::uint64_t>& idempotent_types);

  /// Adds call `id` and makes the first attempt if a target is available. `fill` sets the type and
  /// body of the request. `affinity` is the request's position on the hash ring.
  call& start(request_sequence id, const fill_request& fill, std::chrono::milliseconds timeout,
              std::uint64_t affinity, std::size_t words_hint);

  /// Makes a new attempt at a target from which the call does not await a timely reply. Prefers
  /// healthy targets, and among equally healthy targets prefers targets that the call has not
  /// tried.
  /// @returns false if no target could be reached.
  bool send_to_any(request_sequence id, call& pending);

  /// Repeats the newest attempt with the same session and sequence number, so that the target
  /// deduplicates the request. A target that has lost the session rejects the request.
  void resend(call& pending);

  /// Returns true if a healthy target exists that the call has not tried. Like any choice of a
  /// target, the check advances the state of the load balancer.
  bool has_untried_target(const call& pending);

  /// Records that the target has rejected the attempt and will never execute the attempt.
  void mark_rejected(attempt& rejected);

  /// Removes the pending call `id`. Later replies to its attempts find no match.
  void remove(request_sequence id);

  /// Returns the call `id`, or null if the call is complete.
  call* find(request_sequence id);

  /// Returns the attempt with `sequence` at the target, or nullopt if that attempt is closed.
  std::optional<match> find_attempt(std::size_t target_index, request_sequence sequence);

  /// Returns the id of the call for each open attempt at the target, oldest attempt first.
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
