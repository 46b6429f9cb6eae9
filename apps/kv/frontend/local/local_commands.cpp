#include "apps/kv/frontend/local/local_commands.hpp"

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/commands/numbers.hpp"
#include "apps/kv/frontend/local/local_call.hpp"

#include <algorithm>

namespace kv {

namespace local_commands {

void ping(local_call& c) {
  if (c.arguments.size() > 2) return c.writer.error(wrong_arity_text("ping"));
  if (c.arguments.size() == 2) return c.writer.bulk(c.arguments[1]);
  c.writer.simple("PONG");
}

void echo(local_call& c) {
  c.writer.bulk(c.arguments[1]);
}

void select(local_call& c) {
  const auto valid = check_database(c.arguments[1]);
  c.client.record_change(session_settings::database, static_cast<bool>(valid));
  if (!valid) return c.writer.error(valid.error().text);
  c.writer.ok();
}

void quit(local_call& c) {
  c.writer.ok();
  c.next = after_reply::close;
}

void reset(local_call& c) {
  c.client.name.clear();
  static_cast<session_settings&>(c.client) = {};
  c.client.reads = c.server.default_reads;
  c.client.login = c.client.certificate_login;
  c.client.open_transaction.reset();
  c.client.watched = {};
  c.writer.simple("RESET");
}

void multi(local_call& c) {
  if (c.client.open_transaction) return c.writer.error("ERR MULTI calls can not be nested");
  c.client.open_transaction = std::make_unique<transaction>();
  c.writer.ok();
}

void discard(local_call& c) {
  if (!c.client.open_transaction) return c.writer.error("ERR DISCARD without MULTI");
  c.client.open_transaction.reset();
  c.client.watched = {};
  c.writer.ok();
}

void unwatch(local_call& c) {
  c.client.watched = {};
  c.writer.ok();
}

}  // namespace local_commands

after_reply execute_local_command(const command& spec, std::span<const std::string_view> arguments,
                                  session& client, const server_info& server, resp_writer& writer) {
  if (spec.extras.run_locally == nullptr) {
    writer.error(unknown_command_text(arguments));
    return after_reply::keep_open;
  }
  local_call c{arguments, client, server, writer};
  spec.extras.run_locally(c);
  return c.next;
}

void run_subcommand(local_call& c, std::string_view parent, std::span<const subcommand> known) {
  const auto name = c.arguments[1];
  for (const auto& each : known) {
    if (!equals_ignoring_case(name, each.name)) continue;
    const auto count = static_cast<int>(c.arguments.size());
    if (each.arity >= 0 ? count == each.arity : count >= -each.arity) return each.run(c);
    const auto full = to_lower(parent) + "|" + to_lower(each.name);
    return c.writer.error(wrong_arity_text(full));
  }
  const auto shown = name.substr(0, std::min<std::size_t>(name.find('\0'), 128));
  c.writer.error("ERR unknown subcommand '" + std::string{shown} + "'. Try " + std::string{parent} +
                 " HELP.");
}

void write_help(local_call& c, std::span<const std::string_view> lines) {
  c.writer.array(lines.size());
  for (const auto line : lines) c.writer.simple(line);
}

}  // namespace kv
