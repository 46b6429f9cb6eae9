#pragma once
/// Names the work that the application's code is doing, so that a crash or a stall can be blamed on
/// it (runtime/node/crashes/crash_ledger.hpp).

#include <capnp/any.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>

namespace understudy {

/// Identifies one *item* of background work in the whole cluster: a message, a timer or an effect.
using work_id = std::uint64_t;

/// Identifies the caller of a request in the whole cluster: an end user, or else a user, or else an
/// address.
enum class sender_id : std::uint32_t {
  program = 0,  ///< Background work, and all that the program does on its own behalf.
  /// The commit hook, and the merge functions that it needs. All replicas run them at one moment.
  commits = 2,
};

/// Returns the address in `peer`, such as "10.0.0.1:50568", without the port. An IPv6 address
/// becomes its /64, because one machine can use all of these addresses.
std::string client_address_of(std::string_view peer);
/// Returns the id of `user`, or that of the address of `peer` if `user` is empty.
sender_id sender_id_of(std::string_view user, std::string_view peer);

/// Returns a copy of `label` that is never freed. Equal labels share one copy. Thread-safe.
const char* intern_handler_label(const std::string& label);

/// What a handler is working on. Has no pointers, so a signal handler can copy it.
struct work_subject {
  /// Returns false for code that has no key, such as a periodic task.
  bool has_key() const { return key != 0; }
  /// Keeps the start of `text` for messages.
  void show_key(std::string_view text);
  /// Returns the text of the key, which ends with "..." if it was cut.
  std::string shown_key() const;

  std::uint64_t key = 0;  ///< The hash of the key.
  work_id item = 0;       ///< 0 unless the work could become a dead letter.
  sender_id sender = sender_id::program;
  std::uint8_t key_size = 0;  ///< Exceeds the size of `key_start` if the key was cut.
  std::array<char, 64> key_start = {};
};

/// The body of a request without a key, whose hash stands for the key. Few requests ever need that
/// hash, so it is computed at its first use, which may be on another thread or after a crash.
class request_content {
 public:
  /// The message of `body` must outlive this object, and must not change meanwhile.
  explicit request_content(capnp::AnyPointer::Reader body) : body_(body) {}

  /// Never returns 0. Takes no memory if the body is well-formed.
  std::uint64_t hash() const;

 private:
  capnp::AnyPointer::Reader body_;
  mutable std::atomic<std::uint64_t> hash_{0};
};

/// One run of a handler. Its with_key() can follow the work into a callback or onto another thread.
struct running_work {
  /// Returns the work of a request. If `key` is empty, the content of `body` stands for the key.
  /// Otherwise one bad request without a key would count against all requests of its type.
  static running_work of_request(const char* handler, std::string_view key, sender_id sender,
                                 capnp::AnyPointer::Reader body = {});
  /// Like of_request() without a key, but hashes nothing yet. `content` must outlive the result.
  static running_work of_content(const char* handler, sender_id sender,
                                 const request_content& content) {
    return {.handler = handler, .subject = {.sender = sender}, .content = &content};
  }
  static running_work of_content(const char*, sender_id, request_content&&) = delete;
  /// Returns the work of a message, timer or effect of the entity `key`.
  static running_work of_item(const char* handler, std::string_view key, work_id item);
  /// Returns the work of code that has no key, and so is parked as a whole.
  static running_work without_key(const char* handler) { return {handler}; }

  /// Returns a copy whose subject has its key, and which no longer refers to `content`.
  running_work with_key() const;

  /// The label, such as "Bid to auction of house", which must never be freed. Null for no handler.
  const char* handler = nullptr;
  work_subject subject = {};
  /// True for code that runs on behalf of the enclosing handler, as a merge function does for a
  /// read. Its time counts toward that handler's, so that an endless loop of reads is still a hang.
  bool is_subroutine = false;
  /// If set, `subject` still lacks its key. Only the scope of the running handler holds such work.
  const request_content* content = nullptr;
};

/// Stands for all that ordinary CAF actors do outside the requests of the cluster. CAF does not
/// tell which actor a thread is running, so they share one name.
inline constexpr running_work work_of_caf_actors{"ordinary CAF actors"};

}  // namespace understudy
