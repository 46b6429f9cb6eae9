#pragma once
/// The consistency levels of read-only requests: which replica may serve a read, and how stale the
/// result may be.

#include "messages/ids.hpp"
#include "runtime/core/time.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// The consistency requirements of a read.
struct read_policy {
  /// The consistency levels.
  enum class kind : unsigned char {
    /// The service's default: the `reads` setting of a leaderless service, the local replica with
    /// leader-leader replication, and otherwise the leader.
    configured,
    /// Leader-follower only: the leader serves the request, and replies once a majority has
    /// confirmed the leadership. This holds even with the acknowledgement level `async`.
    linearizable,
    /// The request sees every write that a majority had stored before. In a leaderless service, the
    /// request queries a majority of the replicas. A leader-follower service serves this level as
    /// `linearizable`, which is stronger. Leader-leader replication refuses it.
    quorum,
    /// Bounded staleness: any replica may serve the read. The read sees every write that was
    /// acknowledged at least `staleness` before the read arrived.
    bounded,
    /// The replica on the client's node serves the read, regardless of staleness, even during a
    /// network partition.
    local,
    /// Leaderless only (R=N): the read queries every replica, and so also sees writes that only one
    /// replica has stored.
    all,
  };
  /// The consistency level of the read.
  kind mode = kind::configured;
  /// The staleness bound of the mode `bounded`.
  duration staleness{0};
  /// For reads that are not linearizable: the lowest log index that the read must reflect. Pass
  /// outcome::index of an earlier request to get read-your-writes and monotonic reads across nodes.
  log_index min_index{};
  /// For leader-leader and leaderless replication: an encoded version vector of the writes that a
  /// read or write must see. Pass outcome::session_token of an earlier request to get
  /// read-your-writes. Other replication patterns use `min_index`.
  std::string min_vector{};

  /// Returns true if the level allows writes in every replication pattern that has the level. The
  /// other levels allow writes only in a leaderless service, where they select R for any request.
  bool allows_writes() const {
    return mode == kind::configured || mode == kind::linearizable || mode == kind::quorum;
  }

  friend bool operator==(const read_policy&, const read_policy&) = default;
};

/// Parses "default", "linearizable", "quorum", "all", "local", or a staleness bound of at most one
/// hour, written as an integer with the unit "ms" or "s". Returns nullopt for any other text.
std::optional<read_policy> parse_read_policy(std::string_view text);
/// Formats the level of `policy` in the syntax of parse_read_policy().
std::string to_string(const read_policy& policy);

/// Formats outcome::index or outcome::session_token as a token that a client can pass to a later
/// read. An index becomes a decimal number such as "12". A version vector becomes "v" followed by
/// hexadecimal digits. Returns an empty string if neither is known.
std::string format_read_token(log_index index, std::string_view vector);
/// Sets `min_index` or `min_vector` of `policy` from a token that format_read_token() produced.
/// Returns false if `text` is not such a token.
[[nodiscard]] bool apply_read_token(std::string_view text, read_policy& policy);

}  // namespace understudy
