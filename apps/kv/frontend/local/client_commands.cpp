// HELLO and CLIENT: the commands that change and report the state of a session.
#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/commands/numbers.hpp"
#include "apps/kv/frontend/local/local_call.hpp"

#include <algorithm>

namespace kv {

namespace {

bool is_printable(std::string_view word) {
  return std::ranges::all_of(word, [](char x) { return x >= '!' && x <= '~'; });
}

/// Returns false after replying with an error if `name` is too long. CLIENT LIST repeats the names
/// of all connections.
bool check_name_length(local_call& c, std::string_view name) {
  constexpr std::size_t name_bytes_max = 256;
  if (name.size() <= name_bytes_max) return true;
  c.writer.error("ERR a name is limited to " + std::to_string(name_bytes_max) + " bytes");
  return false;
}

/// Returns false after replying with an error.
bool set_client_name(local_call& c, std::string_view name) {
  if (!check_name_length(c, name)) return false;
  if (!is_printable(name)) {
    c.writer.error("ERR Client names cannot contain spaces, newlines or special characters.");
    return false;
  }
  c.client.name = name;
  return true;
}

/// Applies the options of HELLO, which start at the third argument. Returns false after replying
/// with an error.
bool apply_hello_options(local_call& c) {
  for (std::size_t i = 2; i < c.arguments.size(); ++i) {
    const auto option = c.arguments[i];
    const auto remaining = c.arguments.size() - i - 1;
    if (equals_ignoring_case(option, "AUTH") && remaining >= 2) {
      if (!log_in(c, c.arguments[i + 1], c.arguments[i + 2])) return false;
      i += 2;
    } else if (equals_ignoring_case(option, "SETNAME") && remaining >= 1) {
      if (!set_client_name(c, c.arguments[i + 1])) return false;
      i += 1;
    } else {
      c.writer.error("ERR Syntax error in HELLO option '" +
                     std::string{option.substr(0, option.find('\0'))} + "'");
      return false;
    }
  }
  return true;
}

void describe_server(local_call& c) {
  resp_writer writer{c.writer.out(), c.client.resp3};
  writer.map(7);
  writer.bulk("server");
  writer.bulk("redis");
  writer.bulk("version");
  writer.bulk("7.0.15");
  writer.bulk("proto");
  writer.integer(c.client.resp3 ? 3 : 2);
  writer.bulk("id");
  writer.integer(static_cast<std::int64_t>(c.client.id));
  writer.bulk("mode");
  writer.bulk("standalone");
  writer.bulk("role");
  writer.bulk("master");
  writer.bulk("modules");
  writer.array(0);
}

std::string_view acknowledge_mode_name(const session& client) {
  return client.acknowledge ? understudy::name_of(*client.acknowledge) : "service";
}

std::string describe_session(const session& client, const server_info& server) {
  const auto age = (server.now() - client.connected_at) / std::chrono::seconds{1};
  return "id=" + std::to_string(client.id) + " addr=" + client.peer +
         " laddr=" + server.listen_address + " name=" + client.name +
         " age=" + std::to_string(age) + " flags=N db=0 user=" + client.user_name() +
         " resp=" + (client.resp3 ? "3" : "2") + " lib-name=" + client.library +
         " lib-ver=" + client.library_version +
         " acknowledge=" + std::string{acknowledge_mode_name(client)} +
         " reads=" + understudy::to_string(client.reads) + "\n";
}

void client_list(local_call& c) {
  if (c.arguments.size() > 2) return c.writer.error(text::syntax);
  std::string all;
  if (c.server.for_each_session)
    c.server.for_each_session(
        [&](const session& client) { all += describe_session(client, c.server); });
  c.writer.verbatim(all);
}

void client_getname(local_call& c) {
  if (c.client.name.empty()) return c.writer.nil();
  c.writer.bulk(c.client.name);
}

void client_setinfo(local_call& c) {
  const auto value = c.arguments[3];
  const bool name = equals_ignoring_case(c.arguments[2], "LIB-NAME");
  if (!name && !equals_ignoring_case(c.arguments[2], "LIB-VER"))
    return c.writer.error("ERR Unrecognized option '" + std::string{c.arguments[2]} + "'");
  if (!check_name_length(c, value)) return;
  if (!is_printable(value))
    return c.writer.error("ERR " + std::string{name ? "lib-name" : "lib-ver"} +
                          " cannot contain spaces, newlines or special characters.");
  (name ? c.client.library : c.client.library_version) = value;
  c.writer.ok();
}

void client_acknowledge(local_call& c) {
  if (c.arguments.size() == 2) return c.writer.bulk(acknowledge_mode_name(c.client));
  c.client.record_change(session_settings::acknowledge_mode, false);
  if (c.arguments.size() > 3) return c.writer.error(text::syntax);
  using mode = understudy::acknowledgement;
  constexpr std::pair<std::string_view, std::optional<mode>> modes[] = {{"SERVICE", std::nullopt},
                                                                        {"ASYNC", mode::async},
                                                                        {"QUORUM", mode::quorum},
                                                                        {"ALL", mode::all}};
  for (const auto& [name, value] : modes)
    if (equals_ignoring_case(c.arguments[2], name)) {
      c.client.acknowledge = value;
      c.client.record_change(session_settings::acknowledge_mode, true);
      return c.writer.ok();
    }
  c.writer.error(text::syntax);
}

void client_reads(local_call& c) {
  if (c.arguments.size() == 2) return c.writer.bulk(understudy::to_string(c.client.reads));
  c.client.record_change(session_settings::read_mode, false);
  if (c.arguments.size() > 3) return c.writer.error(text::syntax);
  const auto policy = understudy::parse_read_policy(to_lower(c.arguments[2]));
  if (!policy)
    return c.writer.error(
        "ERR CLIENT READS takes DEFAULT, LINEARIZABLE, QUORUM, ALL, LOCAL, or a maximum staleness "
        "such as 50ms or 2s");
  const auto supported =
      understudy::check_options_supported(c.server.replication, {.reads = *policy});
  if (!supported) return c.writer.error("ERR " + supported.error().text);
  c.client.reads = *policy == understudy::read_policy{} ? c.server.default_reads : *policy;
  c.client.record_change(session_settings::read_mode, true);
  c.writer.ok();
}

/// Replies only to ON, and to a syntax error.
void client_reply(local_call& c) {
  using mode = session_settings::reply_mode;
  if (equals_ignoring_case(c.arguments[2], "ON")) {
    c.client.replies = mode::all;
    return c.writer.ok();
  }
  if (equals_ignoring_case(c.arguments[2], "OFF"))
    c.client.replies = mode::none;
  else if (!equals_ignoring_case(c.arguments[2], "SKIP"))
    c.writer.error(text::syntax);
  else if (c.client.replies != mode::none)
    c.client.replies = mode::skip_next;
}

constexpr std::string_view client_help_lines[] = {
    "CLIENT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "ACKNOWLEDGE [SERVICE|ASYNC|QUORUM|ALL]",
    "    Sets how many replicas must store a write of this connection before the reply: the "
    "service's",
    "    default, one replica, a majority, or all replicas.",
    "GETNAME",
    "    Returns the name of this connection.",
    "ID",
    "    Returns the id of this connection.",
    "INFO",
    "    Returns information about this connection.",
    "LIST",
    "    Returns information about each connection to this node.",
    "READS [DEFAULT|LINEARIZABLE|QUORUM|ALL|LOCAL|<age>]",
    "    Sets the read consistency of this connection. LOCAL reads from this node at any "
    "staleness.",
    "    <age> (50ms, 2s) reads from this node if its data is no staler than that.",
    "REPLY (ON|OFF|SKIP)",
    "    Turns replies on or off, or skips the reply to the next command.",
    "SETINFO (LIB-NAME|LIB-VER) <value>",
    "    Sets the name or version of the client library.",
    "SETNAME <name>",
    "    Sets the name of this connection.",
    "HELP",
    "    Prints this help.",
};

constexpr subcommand client_commands[] = {
    {"SETNAME", 3,
     [](local_call& c) {
       if (set_client_name(c, c.arguments[2])) c.writer.ok();
     }},
    {"ACKNOWLEDGE", -2, client_acknowledge},
    {"READS", -2, client_reads},
    {"REPLY", 3, client_reply},
    {"GETNAME", 2, client_getname},
    {"ID", 2, [](local_call& c) { c.writer.integer(static_cast<std::int64_t>(c.client.id)); }},
    {"INFO", 2, [](local_call& c) { c.writer.verbatim(describe_session(c.client, c.server)); }},
    {"LIST", -2, client_list},
    {"SETINFO", 4, client_setinfo},
    {"HELP", 2, [](local_call& c) { write_help(c, client_help_lines); }},
};

}  // namespace

void local_commands::hello(local_call& c) {
  bool resp3 = c.client.resp3;
  if (c.arguments.size() > 1) {
    const auto version = parse_integer(c.arguments[1]);
    if (!version) return c.writer.error("ERR Protocol version is not an integer or out of range");
    if (*version != 2 && *version != 3)
      return c.writer.error("NOPROTO unsupported protocol version");
    if (!apply_hello_options(c)) return;
    resp3 = *version == 3;
  }
  if (c.server.requires_login(c.client))
    return c.writer.error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
        "AUTH <user> <pass> option can be used to authenticate the client and select the RESP "
        "protocol version at the same time");
  c.client.resp3 = resp3;
  describe_server(c);
}

void local_commands::client(local_call& c) {
  run_subcommand(c, "CLIENT", client_commands);
}

}  // namespace kv
