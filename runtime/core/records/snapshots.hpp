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
#include <string>

namespace understudy {

/// The copies of one value.
class snapshots {
 public:
  /// Returns the root of `edited` as it is now. The result is valid while both objects exist.
  capnp::AnyPointer::Reader show(capnp::MessageBuilder& edited);

 private:
  struct copy {
    explicit copy(std::string message);
    std::string bytes;
    capnp::FlatArrayMessageReader reader;
  };

  std::forward_list<copy> copies_;  ///< The newest comes first.
  std::size_t visited_bytes_ = 0;
  bool has_shown_builder_ = false;
};

}  // namespace understudy
