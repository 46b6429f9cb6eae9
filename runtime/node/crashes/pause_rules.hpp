#pragma once
/// Decides which requests are parked after their handler has crashed a node. Pure functions.
///
/// The pause is as narrow as the evidence allows. Suppose that ann's request for the key x crashes
/// node a. That may be chance, so only x is parked. If her request for y then crashes node b, the
/// cause is probably in what she sends, so all her requests to that handler are parked. Only if
/// bob's request crashes a node as well is the handler parked for everybody. Ann alone can
/// therefore neither end a third node nor close the handler for bob.

#include "runtime/node/crashes/crash_record.hpp"

#include <optional>
#include <span>

namespace understudy {

/// For how long requests are parked after the latest crash of their handler.
inline constexpr duration request_pause_length = std::chrono::minutes{1};
/// For how long a crash widens the pause that a further crash of the same handler starts.
inline constexpr duration crash_evidence_length = request_pause_length + std::chrono::minutes{10};

enum class pause_scope : std::uint8_t {
  key,
  sender,  ///< Also includes the keys of that sender's crashes.
  everybody,
};

/// The pause of one handler. Points into the crashes from which it was derived.
struct request_pause {
  /// Returns true if the pause applies to `request`.
  bool covers(const work_subject& request) const;
  time_point end() const { return latest->at + request_pause_length; }

  const crash_record* latest = nullptr;
  pause_scope scope = pause_scope::key;
  std::vector<std::uint64_t> keys = {};  ///< The work_subject::id of each crash that counts.
};

/// Returns the pause of the requests to `handler` at `now`, or nullopt if all of them may run.
std::optional<request_pause> find_pause(std::span<const crash_record> crashes,
                                        std::string_view handler, time_point now);

/// Returns the requests to which `pause` applies, as in "for that key".
const char* describe_scope(const request_pause& pause);

}  // namespace understudy
