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

namespace detail {

/// @internal The owner of the memory to which the result of a `co_await` refers. A coroutine keeps
///   the latest result of each `co_await` expression, so that a Reader can outlive the temporary
///   from which it was taken, as in `auto name = (co_await read(user)).reply().getName();`.
class result_memory {
 public:
  virtual ~result_memory() = default;

  /// @internal Returns the bytes that the result holds, for the memory account.
  virtual std::size_t size_bytes() const = 0;
  /// @internal Returns true if this is a message to which a Reader may refer.
  virtual bool is_opened_reply() const { return false; }
};

/// @internal The message into which an owned_reader copies a struct.
struct copied_message final : result_memory {
  ~copied_message() noexcept override {}  // NOLINT: that of `message` is declared to throw.

  /// @internal See result_memory.
  std::size_t size_bytes() const override {
    return sizeof *this + message.sizeInWords() * sizeof(capnp::word);
  }
  /// @internal See result_memory.
  bool is_opened_reply() const override { return true; }

  mutable capnp::MallocMessageBuilder message{64};  ///< Its sizeInWords() is not const.
};

}  // namespace detail

/// The Reader of a struct `T`, which shares the ownership of its message, like `capnp::Response`.
/// The texts, lists and structs that it returns are valid while any copy of it exists.
template <class T>
class owned_reader : public T::Reader {
 public:
  /// Creates a `T` with the default values.
  owned_reader() = default;
  /// Copies the struct `source`.
  owned_reader(typename T::Reader source) {  // NOLINT(google-explicit-constructor)
    const auto copy = std::make_shared<detail::copied_message>();
    copy->message.setRoot(source);
    *this = {copy->message.template getRoot<T>().asReader(), copy};
  }
  /// @internal Refers to `root`, whose memory belongs to `owner`.
  owned_reader(typename T::Reader root, std::shared_ptr<detail::result_memory> owner)
      : T::Reader(root), owner_(std::move(owner)) {}

  /// @internal Returns the owner of the message.
  const std::shared_ptr<detail::result_memory>& owner() const { return owner_; }

 private:
  std::shared_ptr<detail::result_memory> owner_;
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
