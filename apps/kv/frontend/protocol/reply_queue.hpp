#pragma once
/// A reorder buffer for the replies of one connection. Replies complete in any order and reach the
/// output in the order of their commands.
///
/// Each submitted command of the current batch has a slot: a numbered place in the queue for the
/// command's reply. A reply that the frontend produces itself, for example to PING, takes a slot
/// only if an earlier reply is pending. The numbering restarts at 0 once all slots have their
/// replies. Invariant: the oldest slot that has not been moved to the output still waits for its
/// reply.

#include "apps/kv/commands/transaction.hpp"
#include "apps/kv/resp/resp_writer.hpp"
#include "runtime/node/telemetry/audit.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace kv {

/// The properties of a command that are needed to write its reply.
struct reply_context {
  bool resp3 = false;  ///< True if the connection used RESP3 when the command was parsed.
  bool may_be_large = false;
  bool suppressed = false;  ///< True if CLIENT REPLY OFF or SKIP suppresses the command's reply.
  bool is_watch = false;
  bool is_info = false;
  bool read_only = false;
  std::unique_ptr<transaction> executed = {};  ///< The transaction, if the command is EXEC.
  std::unique_ptr<understudy::audit_record> audit = {};  ///< Set for a destructive command.
};

class reply_queue {
 public:
  /// Returns the number of reply positions in the queue, which is also the index of the next
  /// position.
  std::uint32_t size() const { return static_cast<std::uint32_t>(slots_.size()); }
  bool has_pending() const { return oldest_pending_ < slots_.size(); }
  /// Returns the position of the oldest reply that is still pending. Requires has_pending().
  std::uint32_t oldest_pending() const { return static_cast<std::uint32_t>(oldest_pending_); }
  const reply_context& context(std::uint32_t index) const { return slots_.at(index).context; }

  /// Estimates the total size of the batch's large replies from the sizes in earlier batches.
  std::size_t expected_bytes() const { return large_reply_count_ * large_reply_estimate_; }

  /// Returns the bytes of the replies that wait for an earlier reply, and of the transactions in
  /// flight.
  std::size_t slot_bytes() const {
    return slots_.empty() ? 0 : slot_bytes_ + slots_.back().reply.size();
  }
  /// Returns the memory that the queue holds, without large reserves that were never written.
  std::size_t allocated_bytes() const;

  /// Reserves the next position in the queue for the reply to a submitted command.
  void add_pending(reply_context context);

  /// Returns the buffer to which the caller must append a reply that is available immediately.
  std::string& buffer_for_immediate_reply();

  /// Stores the reply that `write` produces at the reserved position `index`. Call once per
  /// position.
  void complete(std::uint32_t index, const std::function<void(resp_writer&)>& write);

  /// Stores an error reply at the reserved position `index`.
  void fail(std::uint32_t index, std::string_view error);

  /// Appends one chunk of the oldest pending reply, whose position is `index`. `write` returns true
  /// if more chunks follow, in which case the reply stays pending.
  void append_chunk(std::uint32_t index, const std::function<bool(resp_writer&)>& write);

  /// Returns the bytes that are ready to be sent. The caller removes the bytes that it has sent.
  std::string& output() { return output_; }
  const std::string& output() const { return output_; }

  /// Frees unused memory.
  void shrink();

 private:
  struct slot {
    reply_context context;
    bool complete = false;
    std::string reply = {};  ///< Holds a reply that completed before an earlier reply.
  };

  void add_slot(slot added);
  std::size_t write_slot(std::uint32_t index, const std::function<void(resp_writer&)>& write);
  void flush_completed();

  std::vector<slot> slots_;
  std::size_t oldest_pending_ = 0;
  /// Like slot_bytes(), without the reply in the last slot, to which the caller may still append.
  std::size_t slot_bytes_ = 0;
  std::string output_;
  /// The expected size in bytes of one large reply: a decaying maximum over earlier batches.
  std::size_t large_reply_estimate_ = 128u << 10;
  /// The number of commands in the current batch whose replies may be large.
  std::size_t large_reply_count_ = 0;
  std::size_t largest_reply_bytes_ = 0;  ///< The size of the largest reply in the current batch.
};

}  // namespace kv
