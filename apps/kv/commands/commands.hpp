#pragma once
/// The commands of the kv service: which there are, how many arguments they take, and the service
/// that executes those about keys. The rest (PING, HELLO, ...) are local commands.
///
/// Keys and values are bytes of any kind. A record whose time has come reads as absent at once;
/// upkeep removes it. Replies and error texts are those of Redis 7.0.

#include <understudy/service.hpp>

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace kv {

struct command_context;

/// Bounds that Redis has at 512 MB; here what fits a frame with room to spare.
struct limits {
  static constexpr std::size_t command_bytes = 32u << 20;  ///< one command, or a transaction
  static constexpr std::size_t value_bytes = 16u << 20;    ///< one value, however it grew
  static constexpr std::size_t reply_bytes = 32u << 20;    ///< all of one reply
};

struct command {
  /// `walk`: looks at all keys, as many as there are. The client's node makes it of many requests
  /// (key_scan.hpp); in one request it is refused when there are too many.
  /// `piece`: looks at some thousand keys. The frontend ends the batch after it.
  /// `at_once`: also after MULTI, never part of a transaction.
  /// `counted_keys`: the argument before the first key says how many there are.
  enum flag : unsigned {
    readonly = 1,
    write = 2,
    fast = 4,
    denyoom = 8,
    full_scan = 16,
    partial_scan = 32,
    not_queued = 64,
    counted_keys = 128,
  };

  std::string_view name;          ///< lower case
  int arity;                      ///< with the name; negative: at least that many
  void (*run)(command_context&);  ///< null for a local command
  unsigned flags;
  int first_key, last_key, key_step;  ///< as COMMAND INFO counts them
  std::string_view since;             ///< the Redis version that brought it
  std::string_view summary;

  bool accepts_argument_count(std::size_t arguments) const {
    const auto count = static_cast<std::int64_t>(arguments);
    return arity >= 0 ? count == arity : count >= -arity;
  }
  /// Where its last key is among the arguments, as many as it takes; before the first: it has none.
  int last_key_index(std::span<const std::string_view> arguments) const;
};

std::span<const command> commands();

/// By name, in any case; null when there is none.
const command* find_command(std::string_view name);

std::string wrong_arity_text(std::string_view command_name);
std::string unknown_command_text(std::span<const std::string_view> arguments);

/// The service "kv": Command and Transaction -> Answer over records of Value.
understudy::service make_service();

}  // namespace kv
