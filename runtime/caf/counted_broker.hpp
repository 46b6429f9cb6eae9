#pragma once
/// A CAF broker that counts how often the event loop has resumed the broker. Subclasses need the
/// count because some calls into CAF take effect only after the current loop iteration.

#include "runtime/caf/version.hpp"

#include <caf/io/broker.hpp>

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace understudy {

/// Returns the bytes that a broker has received, whose type depends on the version of CAF.
inline std::string_view bytes_of(const caf::io::new_data_msg& message) {
  return {reinterpret_cast<const char*>(message.buf.data()), message.buf.size()};
}

/// The base class for the broker (CAF's socket-handling actor) of a frontend, which is a server for
/// one client protocol.
class counted_broker : public caf::io::broker {
 public:
  using broker::broker;

  /// Counts one event loop iteration and then processes up to `messages_max` messages from the
  /// broker's mailbox. Only CAF calls this function.
  resume_result resume(actor_loop* unit, std::size_t messages_max) final {
    ++iterations_;
    return broker::resume(unit, messages_max);
  }

 protected:
  /// Returns the number of times that the event loop has resumed this broker.
  std::uint64_t iterations() const { return iterations_; }

 private:
  std::uint64_t iterations_ = 0;
};

}  // namespace understudy
