#pragma once
/// One invocation of a Redis command that the frontend executes without the kv service, such as
/// PING. Only the implementations in this folder use this header.

#include "apps/kv/commands/local_functions.hpp"
#include "apps/kv/frontend/local/local_commands.hpp"

namespace kv {

struct local_call {
  std::span<const std::string_view> arguments;
  session& client;
  const server_info& server;
  resp_writer& writer;
  after_reply next = after_reply::keep_open;
};

using local_handler = void (*)(local_call&);

/// A variant of a command that the first argument selects, such as CLIENT SETNAME.
struct subcommand {
  std::string_view name;  ///< In upper case.
  /// The number of arguments, including the command's name. A negative value -n means at least n
  /// arguments.
  int arity;
  local_handler run;
};

/// Runs the subcommand that the call names, or replies with the same error as Redis.
void run_subcommand(local_call& c, std::string_view parent, std::span<const subcommand> known);
/// Replies to a HELP subcommand with `lines`.
void write_help(local_call& c, std::span<const std::string_view> lines);

/// Logs the client in. Returns false after replying with an error, and the previous login then
/// stays in effect. Closes the connection if the user's share of the connections is used up.
bool log_in(local_call& c, std::string_view name, std::string_view secret);

}  // namespace kv
