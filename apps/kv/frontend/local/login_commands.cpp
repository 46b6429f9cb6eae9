// AUTH and ACL: log a client in, and describe the users. Only the command `users` changes them.
#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/frontend/local/local_call.hpp"

namespace kv {

namespace {

/// Describes a user in the rule syntax of Redis, without the hashes of the secrets.
std::string acl_rules_of(const understudy::user& entry) {
  using understudy::user_role;
  auto rules = "user " + (entry.name.empty() ? "default" : entry.name);
  if (entry.role == user_role::none) return rules + " off -@all";
  rules += entry.name.empty() ? " on nopass" : " on";
  if (entry.role == user_role::monitor) return rules + " +@connection +info";
  for (const auto& prefix : entry.prefixes) {
    rules += " ~";
    for (const char c : prefix) {
      const bool is_glob_syntax = std::string_view{"*?[\\"}.find(c) != std::string_view::npos;
      if (is_glob_syntax) rules += '\\';
      rules += c;
    }
    rules += '*';
  }
  if (entry.prefixes.empty()) rules += " ~*";
  if (entry.role == user_role::operate) return rules + " +@all";
  if (entry.role == user_role::write) return rules + " +@read +@write";
  return rules + " +@read";
}

/// Replies with `describe(user)` for the anonymous user and for each user of the file.
void write_users(local_call& c, std::string (*describe)(const understudy::user&)) {
  const understudy::user_table unrestricted{understudy::user_role::operate};
  const auto& table = c.server.users ? *c.server.users : unrestricted;
  c.writer.array(table.users().size() + 1);
  c.writer.bulk(describe(*table.find({})));
  for (const auto& [name, entry] : table.users()) c.writer.bulk(describe(entry));
}

std::string acl_name_of(const understudy::user& entry) {
  return entry.name.empty() ? "default" : entry.name;
}

constexpr std::string_view acl_help_lines[] = {
    "ACL <subcommand>. Users are changed with `kv users`. Subcommands are:",
    "LIST",
    "    Returns the rights of each user.",
    "USERS",
    "    Returns the name of each user.",
    "WHOAMI",
    "    Returns the user of this connection.",
    "HELP",
    "    Prints this help.",
};

constexpr subcommand acl_commands[] = {
    {"WHOAMI", 2, [](local_call& c) { c.writer.bulk(c.client.user_name()); }},
    {"LIST", 2, [](local_call& c) { write_users(c, acl_rules_of); }},
    {"USERS", 2, [](local_call& c) { write_users(c, acl_name_of); }},
    {"HELP", 2, [](local_call& c) { write_help(c, acl_help_lines); }},
};

}  // namespace

// Libraries that know only a password send the name "default", so that name matches every user. A
// node that does not restrict its clients accepts any password for "default", as Redis does.
bool log_in(local_call& c, std::string_view name, std::string_view secret) {
  const bool is_default = name == "default";
  if (!c.server.users && is_default) return true;
  if (c.server.users)
    if (auto login = c.server.users->log_in(is_default ? "" : name, secret)) {
      if (const auto claimed = c.server.claim_share(c.client, *login); !claimed) {
        c.writer.error(claimed.error().text);
        c.next = after_reply::close;
        return false;
      }
      c.client.login = std::move(*login);
      return true;
    }
  if (c.server.users && c.server.users->is_pending()) {
    c.writer.error("LOADING " + std::string{understudy::users_pending_text});
    return false;
  }
  c.server.report_denial(understudy::denial::login_failed, c.client);
  c.writer.error("WRONGPASS invalid username-password pair or user is disabled.");
  return false;
}

void local_commands::auth(local_call& c) {
  if (c.arguments.size() > 3) return c.writer.error(text::syntax);
  const bool has_name = c.arguments.size() == 3;
  if (!has_name && !c.server.users)
    return c.writer.error(
        "ERR AUTH <password> called without any password configured for the default user. Are you "
        "sure your configuration is correct?");
  if (log_in(c, has_name ? c.arguments[1] : "default", c.arguments.back())) c.writer.ok();
}

void local_commands::acl(local_call& c) {
  run_subcommand(c, "ACL", acl_commands);
}

}  // namespace kv
