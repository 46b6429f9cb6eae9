#pragma once
/// The acknowledgement levels of a write: which replicas must store the write before the client
/// gets the reply.

#include <optional>
#include <string_view>

namespace understudy {

/// An acknowledgement level, ordered from weakest to strongest. The enumerators are described for
/// leader-follower replication.
enum class acknowledgement : unsigned char {
  async,   ///< The write is on the leader's disk.
  quorum,  ///< The write is committed: a majority has the write on disk.
  all,     ///< The write is committed, and every in-sync follower has the write on disk.
};

/// Returns the name of `level` as used in the configuration file.
constexpr std::string_view name_of(acknowledgement level) {
  switch (level) {
    case acknowledgement::async: return "async";
    case acknowledgement::quorum: return "quorum";
    case acknowledgement::all: return "all";
  }
  return "unknown";
}

/// Parses "async", "quorum" or "all". Returns nullopt for any other text.
constexpr std::optional<acknowledgement> parse_acknowledgement(std::string_view name) {
  for (const auto each : {acknowledgement::async, acknowledgement::quorum, acknowledgement::all})
    if (name == name_of(each)) return each;
  return std::nullopt;
}

}  // namespace understudy
