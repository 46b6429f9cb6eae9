#pragma once
/// A Reader that keeps its message alive, and the compile-time checks against a Reader, a Builder
/// or a view that would outlive its memory.

#include <capnp/message.h>

#include <memory>
#include <ranges>
#include <string_view>
#include <type_traits>
#include <utility>

namespace understudy {

/// The Reader of a struct `T`, which shares the ownership of its message, like `capnp::Response`.
/// The texts, lists and structs that it returns are valid while any copy of it exists.
template <class T>
class owned_reader : public T::Reader {
 public:
  /// Creates a `T` with the default values.
  owned_reader() = default;
  /// Copies the struct `source`.
  owned_reader(typename T::Reader source) {  // NOLINT(google-explicit-constructor)
    const auto copy = std::make_shared<capnp::MallocMessageBuilder>(64);
    copy->setRoot(source);
    *this = {copy->getRoot<T>().asReader(), copy};
  }
  /// @internal Refers to `root`, whose memory belongs to `owner`.
  owned_reader(typename T::Reader root, std::shared_ptr<const void> owner)
      : T::Reader(root), owner_(std::move(owner)) {}

  /// @internal Returns the owner of the message.
  const std::shared_ptr<const void>& owner() const { return owner_; }

 private:
  std::shared_ptr<const void> owner_;
};

namespace detail {

/// True if `T` is a struct that Cap'n Proto has generated, and not its Reader or Builder.
template <class T>
constexpr bool is_schema_struct = requires {
  typename T::_capnpPrivate::IsStruct;
};

/// True if `T` is the Reader, or the owned_reader, of a generated struct.
template <class T>
concept struct_reader = is_schema_struct<typename T::Reads>;

/// True if `T` is a Reader or a Builder of Cap'n Proto itself, and not a class that owns its data.
template <class T>
concept capnp_view = std::is_trivially_destructible_v<T> &&
    (std::is_class_v<typename T::Reads> || std::is_class_v<typename T::Builds> ||
     std::is_same_v<T, capnp::Text::Builder>);

/// True if a `T` refers to memory that it does not own.
template <class T>
concept borrows_memory =
    capnp_view<T> || std::is_base_of_v<std::string_view, T> || std::ranges::borrowed_range<T>;

}  // namespace detail

}  // namespace understudy
