#pragma once
/// The Cap'n Proto messages and the errors that ordinary CAF actors exchange with the cluster.

#include "runtime/caf/task.hpp"
#include "runtime/core/calls/call_transport.hpp"

#include <caf/error.hpp>
#include <caf/message.hpp>

#include <concepts>
#include <memory>
#include <string>

namespace understudy {

/// A Cap'n Proto struct `T` as the content of a CAF message. It is immutable, so copies share the
/// data, on any thread. It needs no CAF type id.
template <class T>
class caf_message {
 public:
  /// Creates a `T` with the default values.
  caf_message() = default;
  /// Creates the `T` that the function `fill(T::Builder)` writes, or copies the Reader `fill`.
  template <class Fill>
  requires std::convertible_to<Fill, typename T::Reader> ||
      std::invocable<Fill&, typename T::Builder>
  explicit caf_message(Fill fill) : data_(std::make_shared<capnp::MallocMessageBuilder>(64)) {
    detail::fill_root<T>(*data_, fill);
    root_ = data_->getRoot<T>().asReader();
  }

  /// Returns the Reader, which is valid while any copy of this message exists.
  typename T::Reader operator*() const { return root_; }
  /// Accesses the fields, as in `add->getAmount()`.
  const typename T::Reader* operator->() const { return &root_; }

 private:
  std::shared_ptr<capnp::MessageBuilder> data_;
  typename T::Reader root_;
};

/// The codes of a `caf::error` for a call that is not done. The error's context() holds the
/// explanation, the rejected::code(), and a `bool` that is true if a rejection is temporary.
enum class call_error : std::uint8_t {
  rejected = 1,  ///< The request was certainly not executed.
  unknown,       ///< The request may have been executed.
};

/// Returns the error `kind`, with the explanation `text` and the rejected::code() `code`.
caf::error make_error(call_error kind, std::string text = {}, std::string code = {});

/// Returns the name of `kind`.
inline std::string to_string(call_error kind) {
  return kind == call_error::rejected ? "rejected" : "unknown";
}
/// @internal CAF 1.x requires this function of an error code.
template <class Inspector>
auto inspect(Inspector& f, call_error& kind) {
  return f.apply(reinterpret_cast<std::uint8_t&>(kind));
}

}  // namespace understudy

/// @cond
template <class T>
struct caf::allowed_unsafe_message_type<understudy::caf_message<T>> : std::true_type {};

#if UNDERSTUDY_CAF_1
#include <caf/detail/make_meta_object.hpp>

CAF_ERROR_CODE_ENUM(understudy::call_error)

namespace understudy::detail {

/// Registers `type` with CAF under the next free id after Understudy's own, and returns that id.
caf::type_id_t add_caf_type(const caf::detail::meta_object& type);

/// Stands in for the constant type id that CAF 1.x expects of each message type. CAF copies the ids
/// of each handler and message into static arrays, so the conversion first runs before main(). The
/// ids differ between programs, which is harmless because no CAF message leaves its process.
template <class Message>
struct automatic_type_id {
  operator caf::type_id_t() const {  // NOLINT(google-explicit-constructor)
    static const caf::type_id_t id =
        add_caf_type(caf::detail::make_meta_object<Message>(typeid(Message).name()));
    (void)&at_startup;  // A static member of a template exists only if it is used.
    return id;
  }
  /// CAF forbids a registration once an actor system runs, even for a type without such an array.
  static inline const caf::type_id_t at_startup = automatic_type_id{};
};

}  // namespace understudy::detail

namespace caf {
template <class T>
struct type_id<understudy::caf_message<T>> {};
template <class T>
constexpr understudy::detail::automatic_type_id<understudy::caf_message<T>>
    type_id_v<understudy::caf_message<T>>{};
template <class T>
struct type_name<understudy::caf_message<T>> {
  static constexpr std::string_view value = "understudy::caf_message";
};
}  // namespace caf
#endif
/// @endcond
