#pragma once
/// The table of supported Redis commands, and the kv service that executes the commands that access
/// keys. The Redis frontend executes the remaining commands (PING, HELLO, ...), which are called
/// local commands.
///
/// Keys and values are arbitrary bytes. An expired key immediately reads as absent, and a periodic
/// task deletes the record later. Replies and error texts match Redis 7.0.

#include <understudy/service.hpp>

#include <array>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>

namespace kv {

struct command_context;
struct local_call;

/// Size limits. Redis allows 512 MB, but kv's limits must fit into one frame between nodes. A node
/// with little memory has lower limits (docs/reference/limits.md).
struct limits {
  /// The maximum size of a command or a transaction.
  static constexpr std::size_t command_bytes = 32u << 20;
  /// The maximum size of a value, also after APPEND and SETRANGE.
  static constexpr std::size_t value_bytes = 16u << 20;
  static constexpr std::size_t reply_bytes = 32u << 20;  ///< The maximum size of a reply.
  /// The maximum number of commands on all keys, such as KEYS or DBSIZE, in one transaction.
  static constexpr unsigned scans_per_transaction = 16;
};

/// The traits that only a few commands have.
struct command_extras {
  /// The options with which the command picks one winner (see command::picks_winner).
  std::array<std::string_view, 4> picks_winner_with = {};
  /// The option without which the command picks one winner.
  std::string_view picks_winner_without = {};
  /// Returns the partitions that execute a command without keys, and how to merge their replies.
  understudy::key_set (*route)(std::span<const std::string_view> arguments) = nullptr;
  /// Executes a local command. EXEC has no such function, because the connection submits it.
  void (*run_locally)(local_call&) = nullptr;
};

/// Describes one Redis command, as a row of the table in commands.cpp.
struct command {
  /// The properties of a Redis command. `readonly`, `write`, `fast` and `denyoom` have the same
  /// meaning as in Redis. The other flags are specific to kv:
  /// - `full_scan`: the command visits all keys. The Redis frontend splits the command into many
  ///   requests (key_scan.hpp). Over HTTP or in a transaction, the command is a single request,
  ///   which fails if there are too many keys.
  /// - `partial_scan`: the command visits a few thousand keys, so the frontend ends the client's
  ///   batch of commands after this command.
  /// - `not_queued`: the command runs immediately even after MULTI, and is never part of a
  ///   transaction.
  /// - `picks_winner`: the command picks one winner among concurrent clients, because it writes
  ///   only under a condition, or hands the old value to one client. With several writers, each
  ///   node could pick its own winner, so the service refuses the command.
  /// - `rewrites_value`: the command stores a value that it derives from the old one. With several
  ///   writers, one of two concurrent changes would be lost, so the service refuses the command.
  /// - `returns_value`: the command is a write whose reply holds a value, and so may be large.
  /// - `destructive`: the command deletes all keys, and therefore gets an audit line.
  /// - `before_login`: a client may send the command before it has logged in.
  /// - `before_view`: the command works while the node still waits for its first cluster view.
  enum flag : unsigned {
    readonly = 1,
    write = 2,
    fast = 4,
    denyoom = 8,
    full_scan = 16,
    partial_scan = 32,
    not_queued = 64,
    picks_winner = 128,
    returns_value = 256,
    destructive = 512,
    before_login = 1024,
    before_view = 2048,
    rewrites_value = 4096,
  };

  std::string_view name;  ///< The command name, in lower case.
  /// The number of arguments, including the command name. A negative value -n means at least n
  /// arguments.
  int arity;
  /// Executes the command on the records. Null for a command that the Redis frontend executes
  /// without the kv service, such as PING.
  void (*run)(command_context&);
  unsigned flags;
  int first_key, last_key, key_step;  ///< The positions of the keys, as COMMAND INFO reports them.
  std::string_view since;             ///< The Redis version that introduced the command.
  std::string_view summary;
  command_extras extras = {};

  bool has(flag wanted) const { return (flags & wanted) != 0; }
  bool accepts_argument_count(std::size_t arguments) const {
    const auto count = static_cast<std::int64_t>(arguments);
    return arity >= 0 ? count == arity : count >= -arity;
  }
  /// Returns the index of the last key in `arguments`, whose count must be valid for the command,
  /// or 0 if the command has no keys.
  int last_key_index(std::span<const std::string_view> arguments) const {
    return last_key < 0 ? static_cast<int>(arguments.size()) + last_key : last_key;
  }
};

std::span<const command> commands();

/// Returns the command called `name`, ignoring case, or null if the command is unknown.
const command* find_command(std::string_view name);

std::string wrong_arity_text(std::string_view command_name);
/// Returns the error for a command that is not in the table. For EVAL and the other scripting
/// commands, the error names the alternative.
std::string unknown_command_text(std::span<const std::string_view> arguments);

/// Returns the service "kv", which executes Command and Transaction requests on Value records and
/// returns a Reply. While `refuses_conditions()` returns true, the service refuses the commands
/// that pick one winner among concurrent clients, such as SET NX and WATCH, and those that
/// would lose a concurrent change, such as APPEND.
understudy::service make_service_with(std::function<bool()> refuses_conditions);
/// Returns the service "kv" with all commands.
understudy::service make_service();

}  // namespace kv
