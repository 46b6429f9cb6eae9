#pragma once
/// What a client asks of one batch of requests, beside executing it.

#include "runtime/service/acknowledgement.hpp"
#include "runtime/service/read_policy.hpp"

#include <cstdint>
#include <optional>

namespace understudy {

struct submit_options {
  std::optional<acknowledgement> acknowledge = {};  ///< nullopt: as the client or service says
  /// But for linearizable, the requests must only read: one that may change something is rejected
  /// (notARead). Such a batch needs no session, and no leader if the bound allows.
  read_policy reads = {};
  /// The same for linearizable ones: then a timeout leaves no doubt, as nothing was changed.
  bool read_only = false;
  /// The client's own name for the only request of the batch, or its hash; 0: none. Of all that
  /// come under one name, by whatever node, one is executed and the others get its answer, for as
  /// long as the group remembers it: see client_sessions.hpp.
  std::uint64_t idempotency_key = 0;
  /// Leader-follower: rejected (changed) unless the records that it changes have this digest, see
  /// records_digest; 0: whatever they are.
  std::uint64_t if_match = 0;

  friend bool operator==(const submit_options&, const submit_options&) = default;
};

}  // namespace understudy
