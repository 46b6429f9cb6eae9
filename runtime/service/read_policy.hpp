#pragma once
/// Who may answer requests that only read, and how old what they see may be.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace understudy {

struct read_policy {
  enum class kind : unsigned char {
    linearizable,  ///< a majority is asked: everything that it acknowledged before is seen
    bounded,  ///< any replica: everything acknowledged until `staleness` before it came is seen
    local,    ///< the replica on the client's node, however old; it also answers when cut off
    all,      ///< leaderless: every owner is asked, so what only one of them has is seen, too
  };
  kind mode = kind::linearizable;
  duration staleness{0};
  /// Not linearizable ones: what an answer with this index has seen is seen too, so that a client
  /// may move between nodes and never goes back.
  log_index min_index{};
  /// Where several nodes write, of any request: the same by outcome::seen.
  std::string min_vector{};

  friend bool operator==(const read_policy&, const read_policy&) = default;
};

/// "linearizable" or "quorum", which are the same, "all", "local", or the bound: a whole number
/// with ms or s, at most one hour.
std::optional<read_policy> parse_read_policy(std::string_view text);
std::string to_string(const read_policy& policy);

/// What an answer has seen or done (outcome::index, outcome::seen), as clients hand it on: "12", or
/// "v" and hexadecimal digits. Empty: not known.
std::string format_read_token(log_index index, std::string_view vector);
/// Requests under the policy see at least that. False: the text is none of seen_text().
[[nodiscard]] bool apply_read_token(std::string_view text, read_policy& policy);

}  // namespace understudy
