#pragma once
/// Leaderless with coordinator = "client": the owners that a client sends its requests to, and
/// which of them have told that a request's entry is on their disks. Pure.
///
/// Two owners that did not hear each other may have executed one request: only answers that name
/// the same entry add up. What an owner has told ends with its absence: started anew, it may take
/// back an entry that nobody else had (actors/leaderless/divergent_tail.hpp).

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

namespace us {

class write_quorum {
 public:
  struct replica {
    node_id node;
    time_point since;  ///< it takes requests
  };

  /// Those that take requests now.
  void become(const std::vector<node_id>& nodes, time_point now);
  const std::vector<replica>& replicas() const { return replicas_; }
  /// Whether that one was among them before something was sent to all.
  bool had(node_id node, time_point sent) const;

  /// `by` has the request's entry on its disk. True: so have `needed` owners.
  bool enough(request_sequence request, std::uint64_t entry, node_id by, std::size_t needed);
  /// The request has its outcome.
  void forget(request_sequence request) { told_.erase(request); }
  /// "1 of 2 owners have it on their disks"; empty: none has told so.
  std::string told_of(request_sequence request) const;

 private:
  struct ack {
    std::uint64_t entry;
    node_id by;
    friend bool operator==(const ack&, const ack&) = default;
  };
  struct counted {
    std::size_t needed = 0;
    std::vector<ack> acks;

    std::size_t same(std::uint64_t entry) const;
  };

  std::vector<replica> replicas_;
  std::unordered_map<request_sequence, counted> told_;
};

}  // namespace us
