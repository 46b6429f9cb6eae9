#pragma once
/// Shows the simulator what the application's code does on one node: which of its actors run, which
/// exceptions it throws, and which calls it makes. The node survives those exceptions, so a test
/// would not notice them otherwise. A live node has this base class, which does nothing.

#include "runtime/core/calls/outcome.hpp"

#include <caf/fwd.hpp>

#include <string>
#include <string_view>

namespace understudy {

namespace detail {
struct call_request;
}

class application_observer {
 public:
  virtual ~application_observer() = default;

  /// Reports that `actor` now runs the plain actor or frontend `name`. If `actor` ends with an
  /// error other than `kill` and `user_shutdown`, that counts as an exception.
  virtual void on_actor_started(const std::string& /*name*/, const caf::actor& /*actor*/) {}
  /// Reports an exception with the text `cause`. `source` names the code, as in "the actor worker".
  virtual void on_exception(const std::string& /*source*/, const std::string& /*cause*/) {}
  /// Records that `caller` starts `request`. Returns a function that records the outcome, or null.
  virtual std::function<void(const call_outcome&)> trace_call(
      std::string_view /*caller*/, const detail::call_request& /*request*/) {
    return nullptr;
  }
};

}  // namespace understudy
