#pragma once
/// Counts and logs internal errors: the exceptions other than `rejected` that escape from a
/// handler of the application. A client may trigger such a bug with every request, so each handler
/// gets at most one log record in ten seconds. Thread-safe.

#include "runtime/ports/clock.hpp"

#include <map>
#include <mutex>
#include <string>

namespace understudy {

struct node_context;

/// Reports the internal errors of one node.
class handler_error_log {
 public:
  /// Reports that `handler` has thrown an exception with the text `cause`. The name of the handler
  /// becomes the label of a metric, and so must not come from a client.
  void report(const node_context& node, const std::string& handler, const std::string& cause);

 private:
  std::mutex mutex_;
  std::map<std::string, time_point> quiet_until_;  ///< By handler.
};

}  // namespace understudy
