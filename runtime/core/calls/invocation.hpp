#pragma once
/// One run of a receiver's handler: the handler's input, and the buffer for everything that the
/// handler does. The framework applies the buffer only if the handler returns, so a handler that
/// throws changes nothing.

#include <understudy/http.hpp>
#include <understudy/record.hpp>

#include "runtime/core/calls/coroutine.hpp"
#include "runtime/core/calls/principal.hpp"
#include "runtime/core/calls/receiver_info.hpp"

#include <capnp/any.h>
#include <capnp/schema.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {
struct send_options;
}

namespace understudy::detail {

/// The maximum size of an entity's key, of a row's key, and of the name of a timer or send, in
/// bytes.
constexpr std::size_t entity_key_bytes_max = 1024;

/// Throws `rejected` if `key` is empty, is longer than `entity_key_bytes_max`, or is not valid
/// text.
void check_entity_key(std::string_view key);

class table_access;

/// A call of send(), send_each() or timer().
struct outgoing_message {
  const char* receiver_class = nullptr;  ///< See receiver_info::class_id. Null for a timer.
  std::string key = {};                  ///< The receiver's key.
  capnp::StructSchema type = {};
  std::string name = {};
  std::int64_t due_ms = 0;            ///< The time of a timer. The deadline of an effect, or 0.
  bool is_for_effect = false;         ///< Also for a plain actor, whose attempts are calls.
  bool is_in_order = false;           ///< See effect::in_order.
  bool may_stay_open = false;         ///< True if the receiver's handler takes a responder.
  table_access* receivers = nullptr;  ///< For send_each(): the table whose keys are the receivers.
};

/// Tells where an entity class sends one type of message.
struct cancellable_sends {
  bool has_effects = false;
  bool has_requests = false;  ///< True if a receiving handler takes a responder.
};

/// Controls the named steps of an entity. understudy::steps documents the functions.
class step_control {
 public:
  virtual void start() = 0;
  virtual void next() = 0;
  virtual void retry() = 0;
  virtual void fail(std::string reason, std::string code) = 0;
  virtual void wait() = 0;
  virtual void require(std::string_view name) = 0;
  virtual std::string current() const = 0;

 protected:
  ~step_control() = default;
};

/// Stages everything that an entity's handler does, apart from changing the state.
/// understudy::entity documents the functions.
class entity_actions {
 public:
  /// Adds a message or a timer with an empty body, and returns the root of the body.
  virtual capnp::AnyPointer::Builder add_outgoing(outgoing_message message,
                                                  const send_options& options) = 0;
  virtual void cancel(capnp::StructSchema type, std::string_view name, cancellable_sends sends) = 0;
  virtual void cancel_timers() = 0;
  virtual void erase() = 0;
  /// Keeps the current request open, and returns its id.
  virtual std::string open_request() = 0;
  virtual bool is_open(std::string_view id) = 0;
  /// Returns the root of an empty reply to the open request `id`.
  virtual capnp::AnyPointer::Builder add_reply(std::string_view id, capnp::StructSchema type) = 0;
  /// Returns the table with the row type `row`. `name` may be empty if there is only one.
  virtual table_access& table(capnp::StructSchema row, std::string_view name) = 0;
  virtual step_control& steps() = 0;
  virtual principal caller() const = 0;
  virtual void log(std::string_view text) = 0;

 protected:
  ~entity_actions() = default;
};

/// The result of an earlier message, as an answer handler receives it. For a cancellation, `name`
/// is the request's id and `rejection` the reason.
struct answer_input {
  std::string_view key;  ///< The key of the entity that answered.
  bool is_done = false;
  capnp::AnyPointer::Reader reply = {};
  std::string_view rejection = {};
  bool has_internal_error = false;
  bool is_abandoned = false;
  std::string_view name = {};
  std::string_view error_code = {};
  /// Is set once the handler has looked at how the message has ended.
  mutable bool is_checked = false;
};

/// How a responder ends its request. See understudy::undone.
enum class response_kind : unsigned char { reply, rejection, undone };
/// Completes a request of a plain actor, with a serialized reply, or with the text and the code of
/// a rejection.
using deferred_reply = std::function<void(response_kind, std::string content, std::string code)>;

/// The state of an entity during one run of a handler.
class staged_state {
 public:
  /// Starts from the serialized state `stored`, which must outlive this object.
  void load(std::string_view stored) { stored_bytes_ = stored; }

  bool exists() const { return is_edited_ || (stored_bytes_ && !was_erased_); }
  /// Returns the current state, which is a null pointer if the entity does not exist.
  capnp::AnyPointer::Reader current();
  /// Like current(), but later changes leave the result as it is. See snapshots.hpp.
  capnp::AnyPointer::Reader read();
  /// Returns the state from before the handler, which is a null pointer if there was none.
  capnp::AnyPointer::Reader stored();
  /// Returns the root of the new state, which starts as a copy of the current state.
  capnp::AnyPointer::Builder edit();
  /// Returns the root of the new state, which is a null pointer that the caller must set. Readers
  /// of the previous state stay valid.
  capnp::AnyPointer::Builder replace();
  /// Deletes the state. Readers of the deleted state stay valid.
  void erase();

  bool has_changes() const { return is_edited_ || was_erased_; }
  /// Returns true if the new state, if there is one, does not derive from the stored state.
  bool was_erased() const { return was_erased_; }
  /// Returns the serialized new state, or nullopt if the handler has left no edited state.
  /// Afterwards, nobody may read or edit a new state, or use a Reader or a Builder of one.
  std::optional<std::string> take_edited_bytes();

 private:
  std::optional<std::string_view> stored_bytes_;
  std::optional<capnp::FlatArrayMessageReader> stored_reader_;
  std::optional<capnp::AnyPointer::Reader> stored_root_;  ///< Empty until it is needed.
  std::optional<edit_builder> builder_;                   ///< Exists while `is_edited_`.
  /// The replaced and deleted roots of `builder_`, which Cap'n Proto would otherwise zero.
  std::vector<capnp::Orphan<capnp::AnyPointer>> retired_;
  std::shared_ptr<snapshots> snapshots_;  ///< Null until a read follows an edit.
  bool is_edited_ = false;
  bool was_erased_ = false;
};

struct invocation {
  /// A constructor, because the initializer of an aggregate would zero the unused storage of
  /// `state`.
  invocation(std::string_view of, std::int64_t at_ms, capnp::AnyPointer::Reader request,
             capnp::MessageBuilder& out)
      : key(of), now_ms(at_ms), body(request), reply(out) {}
  invocation(std::string_view of, std::int64_t at_ms, capnp::AnyPointer::Reader request,
             capnp::MessageBuilder& out, const answer_input& result)
      : key(of), now_ms(at_ms), body(request), reply(out), answer(result) {}

  /// The entity's key, or the id of an effect.
  std::string_view key;
  std::int64_t now_ms = 0;
  capnp::AnyPointer::Reader body;
  capnp::MessageBuilder& reply;
  answer_input answer = {};

  staged_state state;
  entity_actions* actions = nullptr;  ///< Set for an entity.

  std::uint32_t attempt = 1;          ///< For an effect: the number of this attempt.
  std::uint64_t sequence_number = 0;  ///< For an effect that runs in order.
  std::stop_token stop = {};          ///< For an effect: tells that the result is no longer needed.
  std::shared_ptr<http_transport> http = {};  ///< For an effect: carries its HTTP requests.

  void* actor = nullptr;  ///< The object of a plain actor.
  /// Completes the request of a plain actor. A handler that replies later takes this function.
  deferred_reply complete = {};
  /// Set if the handler is a coroutine, which the host of the plain actor must then start.
  std::optional<coroutine<>> handler = {};
};

}  // namespace understudy::detail
