#pragma once
/// Runs a release with a bug in a helper that several handlers of one class call (faulty_code.hpp).
/// Clients call these handlers in turn, with new keys, and also a sound handler of that class.

#include "tests/support/bug_drill.hpp"

namespace understudy::fragile {

enum class handler_class { entity, effect, actor, records };
inline constexpr std::array handler_classes{handler_class::entity, handler_class::effect,
                                            handler_class::actor, handler_class::records};

struct shared_bug {
  /// Returns the case in words, for the message of a failure.
  std::string describe() const;

  handler_class owner = handler_class::entity;
  Bug bug = Bug::ABORT;  ///< An effect that hangs is never aborted, so it needs a crash.
  std::size_t callers = 1;
};

class shared_bug_drill {
 public:
  /// The number of handlers in each class that call the helper.
  static constexpr std::size_t faulty_handlers = 4;

  /// Restarts all nodes with the bug.
  shared_bug_drill(const drill_site& site, const shared_bug& planted);

  /// Runs the first minute of the bug. Describes an excess of crashes or a sound handler that does
  /// not work, or returns an empty string. `limit` is the time that a cluster needs to recover.
  std::string find_problem(duration limit);
  bug_drill& release() { return release_; }

 private:
  /// Calls the handler of `Chore` with a new key, and waits until any crash is over.
  template <class Chore>
  void call(const std::string& user);
  bool are_all_nodes_alive();

  drill_site site_;
  shared_bug planted_;
  bug_drill release_;
  std::size_t call_count_ = 0;
  std::string latest_key_;
  std::string latest_parking_;  ///< The rejection of the latest call, if that was parked.
};

}  // namespace understudy::fragile
