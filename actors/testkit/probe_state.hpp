#pragma once
/// The untyped state below understudy::probe: the messages that a probe has received, and the
/// functions through which the surrounding test harness reacts.

#include "runtime/core/calls/call_transport.hpp"

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy::detail {

/// One message that a probe has received.
class probed_message {
 public:
  /// Passes the response to the sender. `content` is the serialized reply or the rejection's text,
  /// and `code` is the rejection's code.
  using response_handler =
      std::function<void(bool is_done, const std::string& content, const std::string& code)>;

  probed_message(capnp::StructSchema type, capnp::AnyPointer::Reader body, std::string id,
                 response_handler on_response);

  capnp::StructSchema type() const { return type_; }
  capnp::AnyPointer::Reader body() { return body_.getRoot<capnp::AnyPointer>().asReader(); }
  const std::string& id() const { return id_; }
  bool has_response() const { return !on_response_; }
  /// Throws std::logic_error if the message already has a response.
  void respond(bool is_done, const std::string& content, const std::string& code = {});
  /// Discards the response handler, so that respond() throws.
  void close() { on_response_ = nullptr; }

  /// Reports a failed attempt of an effect. Set only in `alone`.
  std::function<void(const std::string& text)> on_failure;
  bool is_cancelled = false;          ///< See probed::cancelled().
  std::uint64_t sequence_number = 0;  ///< See probed::sequence_number().

 private:
  capnp::StructSchema type_;
  capnp::MallocMessageBuilder body_{64};
  std::string id_;
  response_handler on_response_;
};

struct probe_state {
  using message_ptr = std::shared_ptr<probed_message>;

  std::string name;  ///< For example `account[ann]`.
  /// Advances the harness until the predicate holds or a time limit has passed. May be null.
  std::function<void(const std::function<bool()>&)> wait_until = {};
  /// Delivers a value to the watches of the tested actor, by the type id of their query, or 0.
  std::map<std::uint64_t, std::function<void(const std::string& value)>> publish = {};
  std::deque<message_ptr> messages = {};
  /// The monitors of the tested actor, which owns them while they run.
  std::vector<std::weak_ptr<monitor_request>> monitors = {};
  /// The automatic responders, by the Cap'n Proto type id of the message.
  std::map<std::uint64_t, shared_function<void(const message_ptr&)>> handlers = {};

  /// Queues `received`, and runs its automatic responder, if there is one.
  void receive(const message_ptr& received);
  /// Removes and returns the oldest message. Throws std::runtime_error if there is no message, or
  /// if the oldest message does not have the type `expected`.
  message_ptr take(capnp::StructSchema expected);
  std::size_t monitor_count() const;
  /// Completes the running monitors. Throws std::logic_error if there is none.
  void end_instance(const instance_end& how);
};

/// The probes of one test, by the address that each probe stands for.
class probe_table {
 public:
  /// Returns the probe at `address`, and creates the probe on first use.
  const std::shared_ptr<probe_state>& at(const call_address& address);
  /// Returns the probe of the effect class `class_id`, or null if the test has none.
  probe_state* find_effect(const std::string& class_id);

 private:
  std::map<std::pair<std::string, std::string>, std::shared_ptr<probe_state>> probes_;
};

}  // namespace understudy::detail
