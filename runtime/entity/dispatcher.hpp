#pragma once
/// Runs the handlers of a partition's entities during one request, and turns the result of each
/// handler into record changes: the entity's state, and hidden records for the handler's messages,
/// timers and effects. A handler that throws leaves no changes, even if the request runs several
/// handlers.

#include "runtime/entity/invocation.hpp"
#include "runtime/entity/outbox.hpp"

#include <string>
#include <vector>

namespace understudy::entities {

/// Returns the name of an entity or effect for people, such as `account[ann]`.
std::string describe(message::EntityAddress::Reader address);

/// The failure text of a dead letter that was parked.
inline constexpr std::string_view crashed_twice_text = "the handler crashed its node twice";

class dispatcher {
 public:
  dispatcher(const entity_host& host, const hosted_service& owner, record_view& records)
      : host_(host), owner_(owner), records_(records), outbox_(host, owner, records) {}

  /// Executes a client's call or read, and writes the handler's reply or the state to `reply`.
  /// Throws `rejected` if the handler throws, or if it sends to a destination whose backlog has
  /// reached the service's limit.
  void invoke(message::Invoke::Reader request, capnp::MessageBuilder& reply);

  /// Returns why the message or timer `pending` cannot be handled yet, or an empty string. Unknown
  /// types occur during a rolling upgrade, and must wait for a node that knows them.
  std::string reason_to_wait(work_id work, message::StoredMessage::Reader pending) const;
  /// Handles a message or timer that need not wait. Sends the answer if the sender wants one.
  /// Stores a dead letter if the handler fails and there is no answer, or if the message has
  /// crashed two nodes.
  void handle(work_id work, message::StoredMessage::Reader pending);
  /// Handles a dead letter again, or restarts its effect. Throws `rejected` if the handler throws.
  void replay(message::StoredMessage::Reader letter);

  /// Concludes `pending`, whose handler has returned the serialized `reply` of the type `type`.
  void succeed(message::StoredMessage::Reader pending, std::uint64_t type, std::string_view reply);
  /// Concludes `pending`, whose handler has rejected the message.
  void fail(work_id work, message::StoredMessage::Reader pending, std::string_view reason);
  /// Concludes `pending`, whose handler has crashed two nodes.
  void park(work_id work, message::StoredMessage::Reader pending);

  outbox& hidden_records() { return outbox_; }
  /// Returns true if the changes have reached the size at which a request should stop.
  bool is_batch_full() const {
    return state_bytes_ + outbox_.written_bytes() >= host_.batch_bytes();
  }
  /// Returns one sentence for each dead letter that this object has stored.
  const std::vector<std::string>& events() const { return events_; }

 private:
  struct prepared_message;
  struct target {
    const detail::receiver_info* entity = nullptr;
    const detail::handler_info* handler = nullptr;
  };

  target find_target(message::StoredMessage::Reader pending) const;
  /// Runs the handler of `pending`, and sends the answer. Propagates the handler's exception.
  void run_message(message::StoredMessage::Reader pending);
  /// Concludes `pending`, whose handler has thrown. Must be called from a catch block.
  void fail_with_exception(work_id work, message::StoredMessage::Reader pending);
  /// Runs a handler, checks its result, and only then writes the changes.
  void run_handler(const target& to, detail::invocation& run, bool is_client_request);
  prepared_message prepare(const detail::receiver_info& sender,
                           const detail::outgoing_message& outgoing) const;
  void check_backlog(const prepared_message& prepared) const;
  void store(const detail::receiver_info& sender, std::string_view key,
             const prepared_message& prepared);
  void send_answer(message::StoredMessage::Reader pending,
                   const outbox::message_filler& set_result);
  void add_dead_letter(work_id work, message::StoredMessage::Reader pending,
                       std::string_view reason);

  const entity_host& host_;
  const hosted_service& owner_;
  record_view& records_;
  outbox outbox_;
  std::size_t state_bytes_ = 0;
  std::vector<std::string> events_;
};

}  // namespace understudy::entities
