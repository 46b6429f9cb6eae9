#pragma once
/// Typed addresses of entities, effects, plain actors and services, and the lists with
/// which a class declares the messages that it receives.

#include <capnp/blob.h>

#include <string>
#include <string_view>
#include <utility>

#include "messages/empty.capnp.h"

namespace understudy {

/// A list of Cap'n Proto struct types, for the declarations `using requests = list<...>` and
/// `using messages = list<...>` of an entity, an effect or a plain actor.
template <class... Messages>
struct list {};

/// The reply type of a handler that has no reply parameter. Its JSON form is `{}`.
using no_reply = message::Empty;

/// A parameter that takes any text or bytes without a copy: a string, a string literal, or the
/// value of a Cap'n Proto Text or Data field.
struct text_view : std::string_view {
  using std::string_view::string_view;
  /// Refers to `text`.
  text_view(std::string_view text) : std::string_view(text) {}
  /// Refers to `text`.
  text_view(const std::string& text) : std::string_view(text) {}
  /// Refers to `text`.
  text_view(capnp::Text::Reader text) : std::string_view(text.begin(), text.size()) {}
  /// Refers to `text`.
  text_view(capnp::Text::Builder text) : text_view(text.asReader()) {}
  /// Refers to `data`.
  text_view(capnp::Data::Reader data) : std::string_view(data.asChars().begin(), data.size()) {}
};

/// The address of one receiver of the class `T`. The key selects an entity, or the node of a plain
/// actor. The reference to an effect or a singleton has no key. A reference is a plain value, and
/// the entity need not exist yet.
template <class T>
class ref {
 public:
  /// Refers to an effect, a singleton, or any instance of an actor that runs on each node.
  ref() = default;
  /// Refers to the entity `key`, or to the plain actor on the node with the name `key`.
  explicit ref(std::string key) : key_(std::move(key)) {}
  /// Refers to the receiver whose key is `key`.
  explicit ref(std::string_view key) : key_(key) {}
  /// Refers to the receiver whose key is the null-terminated text `key`.
  explicit ref(const char* key) : key_(key) {}
  /// Refers to the receiver whose key is the value of a Text field.
  explicit ref(capnp::Text::Reader key) : key_(key.begin(), key.size()) {}

  /// Returns the entity's key or the node's name.
  const std::string& key() const { return key_; }

 private:
  std::string key_;
};

/// The address of a service with record-level handlers.
struct service_ref {
  /// Refers to the service `service`. An aggregate would be destroyed twice by GCC 12 in a
  /// `co_await` expression.
  explicit service_ref(std::string service) : name(std::move(service)) {}

  /// The name of the service.
  std::string name;
};

}  // namespace understudy
