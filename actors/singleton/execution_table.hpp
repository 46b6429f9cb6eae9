#pragma once
/// Remembers which requests an instance was given and how each ended. So a request that comes twice
/// is executed once, and a lost answer is sent again. One book per instance. Pure: no actor, no
/// clock.
///
/// Owns, for each proxy that asks (its origin), the requests from the first on whose outcome that
/// proxy still waits for. Bounded in origins, in requests of each and in bytes of answers: what no
/// longer fits in the first two is not taken in at all; an answer that no longer fits is given
/// once, and to a copy its outcome is unknown.

#include "messages/ids.hpp"

#include <compare>
#include <cstddef>
#include <map>
#include <string>
#include <utility>

#include "messages/singleton.capnp.h"

namespace understudy::singletons {

/// A proxy, since its start.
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

struct execution_result {
  message::SingletonOutcome outcome = message::SingletonOutcome::DONE;
  message::Reason reason = message::Reason::NONE;
  std::string text = {};
  std::string reply = {};
};

class execution_table {
 public:
  struct limits {
    std::size_t origins_max = 1024;
    std::size_t requests_max = 100'000;  ///< of one origin
    std::size_t bytes_max = 64u << 20;   ///< of answers
  };
  enum class request_state {
    unseen,
    in_progress,  ///< its answer will come
    completed,    ///< see find()
    stale,        ///< its origin has its outcome
    full,         ///< no room; may be asked again
  };

  execution_table() : execution_table(limits{}) {}
  explicit execution_table(limits table_limits) : limits_(table_limits) {}

  /// `first_open`: the origin waits for no outcome below it any more.
  request_state lookup(const request_id& id, request_sequence first_open);
  /// For a fresh one.
  void mark_started(const request_id& id);
  /// Keeps how one that is under way ended; false: it was not.
  bool complete(const request_id& id, execution_result result);
  /// Null unless ended.
  const execution_result* find_result(const request_id& id) const;

  std::size_t bytes() const { return bytes_; }

 private:
  struct entry {
    bool completed = false;
    execution_result result;
  };
  struct window {
    request_sequence first_open{1};
    std::map<request_sequence, entry> requests;
  };

  static std::size_t size_bytes(const entry& e) {
    return e.result.text.size() + e.result.reply.size();
  }
  void advance(window& origin_window, request_sequence first_open);

  limits limits_;
  std::map<origin, window> origins_;
  std::size_t bytes_ = 0;
};

}  // namespace understudy::singletons
