#pragma once
/// The result of a monitor, which actor::monitor() sets on an instance of a plain actor.

#include <string>

namespace understudy {

/// Why a monitor has completed.
enum class end_reason : unsigned char {
  failed,   ///< The instance has thrown an exception, or its code was parked.
  stopped,  ///< Its node has ended the instance, for a shutdown or because a singleton moves.
  /// No instance was found in time, or its node has crashed, is cut off or was removed. The
  /// instance may still run.
  unreachable,
  cancelled,  ///< The monitor was cancelled. Only a coroutine that awaits it sees this reason.
};
/// Returns the name of `reason`, such as "unreachable".
std::string to_string(end_reason reason);

/// How a monitored instance has ended.
struct instance_end {
  /// Why the monitor has completed.
  end_reason reason = end_reason::unreachable;
  /// For end_reason::failed, the text of the exception. Otherwise an explanation for people.
  std::string text = {};
};

}  // namespace understudy
