#pragma once
/// Records which services and entities have no room for further backlogs on some running node, and
/// which services send to them. Heartbeats carry the reports. Thread-safe.
///
/// The handler of a message is never refused, so only the call at the start of a chain of messages
/// can stop a backlog at its end. That call may run on a node without a replica of the later
/// services.

#include "messages/ids.hpp"

#include <kj/mutex.h>

#include <atomic>
#include <map>
#include <set>
#include <string>
#include <string_view>

namespace understudy {

/// What one node knows of its replicas of one service.
struct service_backlog {
  bool is_full = false;
  std::set<std::string> full_entities = {};  ///< By owner_name() or origin_name().
  std::set<std::string> fed_services = {};   ///< Those to which the replicas have sent messages.
};

class backlog_table {
 public:
  /// By the name of the service.
  using node_report = std::map<std::string, service_backlog, std::less<>>;

  void replace(node_id node, node_report report);
  bool is_any_full() const { return is_any_full_; }
  bool is_entity_full(std::string_view service, const std::string& entity) const;
  /// Returns a service that a chain of messages from the service `source` may reach, and that is
  /// full, or full for `origin`. Returns an empty string if there is none.
  std::string find_full_service_behind(std::string_view source, const std::string& origin) const;

 private:
  kj::MutexGuarded<std::map<node_id, node_report>> reports_;
  std::atomic<bool> is_any_full_{false};  ///< Spares each send the lock.
};

}  // namespace understudy
