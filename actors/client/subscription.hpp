#pragma once
/// The interface of a node's watch hub (actors/entity/watch_hub.hpp), which notifies watchers of
/// the committed state of entities. Any thread may post `start_watch` and `resume_watch` to the
/// hub.

#include "messages/ids.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace understudy {

/// One state of a watched entity. All watchers of the entity receive the same object.
struct watched_value {
  std::string bytes;  ///< The serialized state. Empty if the entity does not exist.
  bool is_stale =
      false;  ///< True if the node has lost contact, and `bytes` is the last known state.
  /// Lets HTTP watchers share one encoding of the state. Accessed only in the hub's context.
  mutable std::optional<std::string> encoded = {};
};

/// One watcher of one entity. The hub owns the subscription, and calls the member functions in the
/// hub's context. The hub destroys the subscription once it is closed, or when the hub terminates.
class subscription {
 public:
  virtual ~subscription() = default;

  /// Passes a new state to the watcher. Returns false if the watcher cannot take the state now. The
  /// hub then offers the newest state again after a `resume_watch` or a later change.
  virtual bool offer(const std::shared_ptr<const watched_value>& value) = 0;
  virtual bool is_closed() const = 0;
  /// Called every 5 s, so that a connection can show that it is alive.
  virtual void keep_alive() {}
};

struct start_watch {
  std::string service;
  std::string entity;  ///< The name of an entity type of `service`.
  std::string key;
  std::shared_ptr<subscription> watcher;
};

/// Tells the hub that a watcher of the entity can take a state again.
struct resume_watch {
  std::string service;
  std::string entity;
  std::string key;
};

inline actor_key watch_hub_key() {
  return actor_key_of("watch hub");
}

}  // namespace understudy
