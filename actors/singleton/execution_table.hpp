#pragma once
/// Deduplicates the requests of one singleton instance. The table records each request that was
/// delivered to the instance, and the request's result. A duplicate is therefore not executed
/// again, and a lost reply can be sent again. The table has no clock and sends nothing.
///
/// Requests come from proxies, the per-node actors that forward requests to the instance. Each
/// start of a proxy is a separate sender, named an origin. For each origin, the table holds the
/// oldest request that the origin still waits for, and all later requests.
///
/// The table bounds the number of origins, the requests per origin, and the total bytes of results.
/// A request beyond the first two limits is not accepted. A result beyond the byte limit is sent
/// once but not stored, so a duplicate of that request gets the outcome unknown.

#include "actors/replica/session_table.hpp"
#include "messages/ids.hpp"

#include <compare>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>

#include "messages/singleton.capnp.h"

namespace understudy::singletons {

/// Identifies one start of a singleton's proxy, the per-node actor that forwards requests to the
/// singleton's instance. A restarted proxy is a new origin.
struct origin {
  node_id node;
  std::uint64_t incarnation = 0;
  friend auto operator<=>(const origin&, const origin&) = default;
};

struct request_id {
  singletons::origin origin;
  request_sequence sequence;
  friend auto operator<=>(const request_id&, const request_id&) = default;
};

struct request_result {
  message::SingletonOutcome outcome = message::SingletonOutcome::DONE;
  message::Reason reason = message::Reason::NONE;
  std::string text = {};
  std::string reply = {};
};

class execution_table {
 public:
  struct limits {
    std::size_t origins_max = 1024;
    std::size_t requests_max = 100'000;  ///< The maximum number of requests per sending proxy.
    std::size_t bytes_max = 64u << 20;   ///< The limit for all stored results together.
  };
  enum class request_state {
    unseen,
    in_progress,  ///< Delivered to the instance, but not completed yet.
    completed,    ///< find_result() returns the result.
    stale,  ///< The sending proxy already has the outcome, so the table has evicted the request.
    full,   ///< The table is at a size limit. The sending proxy may retry.
  };

  execution_table() : execution_table(limits{}) {}
  explicit execution_table(limits table_limits) : limits_(table_limits) {}

  /// Returns how far the request `id` has been executed. `first_open` is the lowest sequence number
  /// for which the proxy that sent the request still needs an outcome. Also evicts that proxy's
  /// requests below `first_open`.
  request_state lookup(const request_id& id, request_sequence first_open);
  /// Records that a request in the state `unseen` was delivered to the instance.
  void mark_started(const request_id& id);
  /// Stores the result of a request. Returns false, and changes nothing, if the request is not in
  /// progress.
  bool complete(const request_id& id, request_result result);
  /// Returns the stored result, or null if the request is unknown or not completed.
  const request_result* find_result(const request_id& id) const;

  /// Returns the total size of the stored results in bytes.
  std::size_t bytes() const { return origins_.bytes(); }

 private:
  using entry = std::optional<request_result>;  ///< Empty while the request is in progress.

  static std::size_t size_of(const entry& result) {
    return result ? result->text.size() + result->reply.size() : 0;
  }

  limits limits_;
  /// Holds one session per origin. No session is evicted, so the logical time is always 0.
  session_table<entry, size_of> origins_;
};

}  // namespace understudy::singletons
