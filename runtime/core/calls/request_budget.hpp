#pragma once
/// Counts what one handler builds while the handler runs, and stops the handler at a limit. A check
/// after the handler would come too late: a request of 2 KB can build gigabytes, on every node that
/// the client tries.
///
/// A budget applies to its thread from its construction until its destruction. The record view
/// charges changes and reads (execute.cpp). Message builders and open records charge their memory
/// before they allocate (memory_charge in record.hpp). An inner budget replaces the outer one, so a
/// message whose handler exceeds its limit fails alone, and its batch continues.
///
/// At a limit, the budget throws `rejected` or a subclass. From then on, every charge throws the
/// same exception. A handler that catches the exception therefore makes no progress, and run()
/// still fails.

#include <understudy/service.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <forward_list>
#include <memory>
#include <string>

#include "messages/request.capnp.h"

namespace understudy {

/// Makes execute() reject a request with the reason `Why`, in place of the handler's own `failed`.
template <message::Reason Why>
struct rejected_as : rejected {
  using rejected::rejected;
};
using overload_error = rejected_as<message::Reason::OVERLOADED>;
using not_read_only_error = rejected_as<message::Reason::NOT_READ_ONLY>;
using unknown_field_error = rejected_as<message::Reason::UNKNOWN_FIELD>;
using limit_error = rejected_as<message::Reason::UNPROCESSABLE>;

/// The rejection text for a request that was sent as a read but may change records.
inline constexpr const char* not_a_read_text =
    "this request may change something: leave out `reads`";

/// The handler time after which a slice ends. A handler that has started is never interrupted.
inline constexpr std::chrono::milliseconds slice_time{5};

/// The limits of one run of a handler.
struct request_limits {
  /// The limit on the changes, on each single object, and on changes and reply together. The
  /// unfinished messages and open records may take three times as much: appending to a list needs
  /// the old list, a changed copy and the new list. The copies of records that the handler reads
  /// may take 16 times as much.
  std::size_t bytes_max = 40u << 20;
  /// If true, the first change stops the handler with the reason notReadOnly.
  bool read_only = false;
  /// If true, the result may have an execution_result::tail.
  bool allows_tail = false;
  /// The size of the largest reply for which the node has memory at the moment. A larger reply
  /// stops the handler with the reason overloaded.
  std::size_t reply_room = SIZE_MAX;
  /// Lets a handler open some records, however small `bytes_max` is.
  std::size_t free_buffer_bytes = 1u << 20;
};

class request_budget {
 public:
  /// The bytes that each change counts in addition to its key and value.
  static constexpr std::size_t change_overhead_bytes = 64;

  /// `reply` is the builder of the client's reply, or null if there is none.
  explicit request_budget(const request_limits& limits,
                          const capnp::MessageBuilder* reply = nullptr);
  /// Creates the budget of one handler among several of a request. Keeps the outer limits.
  explicit request_budget(std::size_t bytes_max);
  request_budget(request_budget&&) = delete;
  ~request_budget();

  /// Returns the innermost budget of this thread, or null outside a handler.
  static request_budget* current();
  /// Identifies this budget among those of all threads. Never 0.
  std::uint64_t id() const { return id_; }

  /// Calls `handler()`. If the budget has stopped the handler, throws the budget's exception,
  /// whether the handler has returned or has thrown another exception.
  template <class Handler>
  void run(Handler&& handler) {
    try {
      handler();
    } catch (...) {
      throw_if_stopped();
      throw;
    }
    throw_if_stopped();
  }

  /// Returns true if the handler has reached a limit.
  bool has_stopped() const { return stopped_by_ != nullptr; }

  /// Stops a read-only request.
  void require_writable();
  /// Charges a change whose key and value have `bytes`.
  void charge_change(std::size_t bytes);
  /// Charges `bytes` that a read has copied, for example from the disk.
  void charge_read(std::size_t bytes);
  /// Charges the growth or shrinkage of a buffer that the handler holds.
  void resize_buffer(std::size_t old_bytes, std::size_t new_bytes);
  /// Charges `message` as a buffer, and keeps it alive for as long as this budget.
  void keep(std::shared_ptr<capnp::MessageBuilder> message);
  /// Checks that `message` may grow to `bytes`. The reply counts together with the changes.
  void check_message(const capnp::MessageBuilder& message, std::size_t bytes);
  /// Checks that `message`, which has `used_bytes`, may add an object of `added_bytes`. Except in
  /// the reply, only the object counts here, because it may replace the rest of the message.
  void check_growth(const capnp::MessageBuilder& message, std::size_t used_bytes,
                    std::size_t added_bytes) {
    check_message(message, &message == reply_ ? used_bytes + added_bytes : added_bytes);
  }
  /// Stops the handler with `cause`, unless it has been stopped before.
  [[noreturn]] void stop(std::exception_ptr cause);

 private:
  void throw_if_stopped() const {
    if (stopped_by_) std::rethrow_exception(stopped_by_);
  }
  void check(const char* subject, std::size_t bytes, std::size_t bytes_max);

  request_limits limits_;
  const capnp::MessageBuilder* reply_;
  request_budget* outer_;
  std::uint64_t id_;
  std::size_t change_bytes_ = 0;
  std::size_t read_bytes_ = 0;
  std::size_t buffer_bytes_ = 0;
  std::exception_ptr stopped_by_;
  std::forward_list<std::shared_ptr<capnp::MessageBuilder>> kept_;
};

/// Returns the rejection text for a request whose `subject` takes `bytes`, more than `bytes_max`.
std::string too_large_message(std::size_t bytes, std::size_t bytes_max,
                              const char* subject = "changes and reply");

}  // namespace understudy
