#pragma once
/// The interface of a node's watch hub (actors/entity/delivery/watch_hub.hpp), which repeats
/// reads of the committed state of entities. Any thread may post `start_watch` and `resume_watch`
/// to the hub.

#include "messages/ids.hpp"
#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/calls/running_work.hpp"

#include <capnp/message.h>
#include <capnp/schema.h>

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace understudy {

/// The maximum size of the data of one server-sent event.
constexpr std::uint32_t event_data_bytes_max = 8u << 20;

/// One result of a watched read. All watchers of the read receive the same object.
struct watched_value {
  /// The serialized state or reply. Empty if the entity does not exist, and if `is_stale` is true.
  std::string bytes = {};
  bool is_stale = false;                   ///< True if the node has lost contact with the replicas.
  log_index index = {};                    ///< See outcome::index.
  std::optional<std::string> cursor = {};  ///< For a stream: the position after this reply.
  /// The events that HTTP watchers share, with JSON and with Cap'n Proto, and for each the reason
  /// if the value fits no event. Accessed only in the hub's context.
  mutable std::array<std::string, 2> events = {}, encoding_errors = {};
};

/// One watcher of one read. The hub owns the subscription, and calls the member functions in the
/// hub's context. The hub destroys the subscription once it is closed, or when the hub terminates.
class subscription : public std::enable_shared_from_this<subscription> {
 public:
  virtual ~subscription() = default;

  /// Passes a new value to the watcher. Returns false if the watcher cannot take the value now. The
  /// hub then offers nothing more until it receives `resume_watch`.
  virtual bool offer(const std::shared_ptr<const watched_value>& value) = 0;
  /// Returns true if a page of a stream is too large for this watcher. The hub then repeats the
  /// query with smaller pages, and offers a page of one row in any case.
  virtual bool needs_smaller_page(const watched_value& /*page*/) const { return false; }
  /// Reports that the watched read was rejected. The hub then destroys the subscription.
  virtual void end(const call_outcome& /*rejection*/) {}
  virtual bool is_closed() const = 0;
  /// Called every 5 s, so that a connection can show that it is alive.
  virtual void keep_alive() {}

  /// Belongs to the hub, which sets it after a refused offer, and calls it on `resume_watch`.
  std::function<void()> on_resume;
  sender_id sender = sender_id::program;  ///< Against whom a crash of the watched query counts.
  std::uint32_t end_user = 0;             ///< See share_id::end_user.
  bool is_from_program = false;           ///< If true, the entity's allow() does not run.
};

struct start_watch {
  std::string service;
  /// The message::Invoke to repeat, for an entity type of `service`: a read of the state, a request
  /// with a const handler, or the `resume` of an open request. Only the hub may access the message.
  std::shared_ptr<capnp::MessageBuilder> invoke;
  std::shared_ptr<subscription> watcher;
};

/// Tells the hub that a watcher can take a value again.
struct resume_watch {
  std::weak_ptr<subscription> watcher;
};

inline actor_key watch_hub_key() {
  return actor_key_of("watch hub");
}

}  // namespace understudy
