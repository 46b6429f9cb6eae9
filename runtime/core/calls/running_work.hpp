#pragma once
/// Names the work that the application's code is doing, so that a crash or a stall can be blamed on
/// it (runtime/node/crashes/crash_ledger.hpp).

#include <capnp/any.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace understudy {

/// Identifies one piece of background work in the whole cluster.
using work_id = std::uint64_t;

/// Identifies the sender of a request in the whole cluster: a user, or else an address.
enum class sender_id : std::uint32_t {
  program = 0,  ///< All of the program's own actors.
};

/// Returns the address in `peer`, such as "10.0.0.1:50568", without the port. An IPv6 address
/// becomes its /64, because one machine can use all of these addresses.
std::string client_address_of(std::string_view peer);
/// Returns the id of `user`, or that of the address of `peer` if `user` is empty.
sender_id sender_id_of(std::string_view user, std::string_view peer);

/// Returns a copy of `label` that is never freed. Equal labels share one copy. Thread-safe.
const char* intern_handler_label(const std::string& label);

/// What a handler is working on. Has no pointers, so a signal handler can write it to a file.
struct work_subject {
  enum class category : std::uint8_t {
    none,        ///< No other node would repeat the work, so its crash is not counted.
    request,     ///< `id` is a hash of the key.
    background,  ///< A message, timer, effect or periodic task. `id` is its work_id.
  };

  /// Keeps the start of `key` for messages.
  void set_key(std::string_view key);
  /// Returns the key, which ends with "..." if it was cut.
  std::string shown_key() const;

  std::uint64_t id = 0;
  sender_id sender = sender_id::program;
  category kind = category::none;
  std::uint8_t key_size = 0;  ///< Exceeds the size of `key_start` if the key was cut.
  std::array<char, 64> key_start = {};
};

/// One run of a handler. A copy can follow the work into a callback or onto another thread.
struct running_work {
  /// Returns the work of a request. If `key` is empty, the content of `body` stands for the key.
  /// Otherwise one bad request without a key would count against all requests of its type.
  static running_work of_request(const char* handler, std::string_view key, sender_id sender,
                                 capnp::AnyPointer::Reader body = {});
  /// Like of_request() without a key, for a body that the caller has opened already.
  static running_work of_content(const char* handler, sender_id sender,
                                 capnp::AnyStruct::Reader body);
  static running_work of_background(const char* handler, work_id id, std::string_view key = {});

  /// The label, such as "Bid to auction of house", which must never be freed. Null for no handler.
  const char* handler = nullptr;
  work_subject subject = {};
};

}  // namespace understudy
