#pragma once
/// One run of a receiver's handler: the handler's input, and the buffer for everything that the
/// handler does. The framework applies the buffer only if the handler returns, so a handler that
/// throws changes nothing.

#include <understudy/record.hpp>

#include "runtime/service/receiver_info.hpp"

#include <capnp/any.h>
#include <capnp/schema.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::detail {

/// The maximum size of an entity's key, and of a timer's name, in bytes.
constexpr std::size_t entity_key_bytes_max = 1024;

/// Throws `rejected` if `key` is empty, is longer than `entity_key_bytes_max`, or is not valid
/// text.
void check_entity_key(std::string_view key);

/// A call of send(), timer() or cancel().
struct outgoing_message {
  const char* receiver_class = nullptr;  ///< See receiver_info::class_id. Null for a timer.
  std::string key;                       ///< The receiver's key, or the timer's name.
  capnp::StructSchema type;
  std::int64_t due_ms = 0;
  std::unique_ptr<capnp::MallocMessageBuilder> body = {};  ///< Null if a timer is cancelled.
  bool is_for_effect = false;
};

/// Throws `rejected` if `entity` has no handler for `timer`, or if the timer's time or name is
/// invalid.
void check_timer(const receiver_info& entity, const outgoing_message& timer);

/// The result of an earlier message, as an answer handler receives it.
struct answer_input {
  std::string_view key;  ///< The key of the entity that answered.
  bool is_done = false;
  capnp::AnyPointer::Reader reply = {};
  std::string_view rejection = {};
  bool has_internal_error = false;
};

/// Completes a request of a plain actor, with a serialized reply or with the text of a rejection.
using deferred_reply = std::function<void(bool is_done, std::string content)>;

/// The state of an entity during one run of a handler.
class staged_state {
 public:
  /// Starts from the serialized state `stored`, which must outlive this object.
  void load(std::string_view stored) { stored_.emplace(as_words(stored), record_reader_options()); }

  bool exists() const { return is_edited_ || (stored_ && !was_erased_); }
  /// Returns the current state, which is a null pointer if the entity does not exist.
  capnp::AnyPointer::Reader read();
  /// Returns the root of the new state, which starts as a copy of the current state.
  capnp::AnyPointer::Builder edit();
  /// Returns the root of the new state, which is a null pointer that the caller must set. Readers
  /// of the previous state stay valid.
  capnp::AnyPointer::Builder replace();
  /// Deletes the state. Readers of the deleted state stay valid.
  void erase();

  /// Returns true if the new state, if there is one, does not derive from the stored state.
  bool was_erased() const { return was_erased_; }
  /// Returns the serialized new state, or nullopt if the handler has left no edited state.
  /// Invalidates the Readers of replaced and deleted states.
  std::optional<std::string> edited_bytes();

 private:
  std::optional<capnp::FlatArrayMessageReader> stored_;
  std::optional<small_message_builder> edited_;
  /// The replaced and deleted roots of `edited_`, which Cap'n Proto would otherwise zero.
  std::vector<capnp::Orphan<capnp::AnyPointer>> retired_;
  bool is_edited_ = false;
  bool was_erased_ = false;
};

struct invocation {
  /// The entity's key, or the id of an effect.
  std::string_view key;
  std::int64_t now_ms = 0;
  capnp::AnyPointer::Reader body;
  capnp::MessageBuilder& reply;
  answer_input answer = {};

  staged_state state = {};
  std::vector<outgoing_message> outgoing = {};

  void* actor = nullptr;  ///< The object of a plain actor.
  /// Completes the request of a plain actor. A handler that replies later takes this function.
  deferred_reply complete = {};

  /// Adds a message or a timer with an empty body, and returns the root of the body.
  capnp::AnyPointer::Builder add_outgoing(outgoing_message message);
};

/// The size limits of one handler. The defaults follow from the default of `link.max_frame`.
struct result_limits {
  std::size_t message_bytes = 1u << 20;
  std::size_t total_bytes = 16u << 20;  ///< For the new state and all messages together.
};

/// Throws `rejected` if the result of `run`, whose new state has `state_bytes`, exceeds `limits`.
void check_result_size(const handler_info& handler, invocation& run, std::size_t state_bytes,
                       const result_limits& limits = {});

}  // namespace understudy::detail
