#pragma once
/// Keeps what read() shows of an edited value unchanged until the handler returns.
///
/// Cap'n Proto overwrites a replaced text, list or struct with zeros, and a Builder has no hook
/// that could save it first. A read of an edited value therefore shows a copy. Copies without a
/// bound would make a loop over a large value quadratic, so beyond the bound, a read shows the
/// Builder itself. erased_text_check then refuses the result of a text that has been erased.

#include <capnp/any.h>
#include <capnp/message.h>
#include <capnp/serialize.h>

#include <cstddef>
#include <forward_list>
#include <memory>
#include <string>
#include <string_view>

namespace understudy {

/// The copies of one value.
class snapshots {
 public:
  snapshots() = default;
  /// Shows `root`, the root of the serialized message `stored`, for as long as the edited value has
  /// the same bytes. Both must outlive this object.
  snapshots(std::string_view stored, capnp::AnyPointer::Reader root);

  /// Returns the root of `edited` as it is now. The result is valid while both objects exist.
  capnp::AnyPointer::Reader show(capnp::MessageBuilder& edited);

 private:
  struct copy {
    std::string bytes;
    std::unique_ptr<capnp::FlatArrayMessageReader> reader;  ///< Null for a single segment.
  };

  void add_copy(capnp::MessageBuilder& edited);

  std::forward_list<copy> copies_;
  /// The segments of the value that was shown last, one after the other, and its root.
  std::string_view latest_content_;
  capnp::AnyPointer::Reader latest_root_;
  std::size_t visited_bytes_ = 0;
  bool has_shown_builder_ = false;
};

}  // namespace understudy
