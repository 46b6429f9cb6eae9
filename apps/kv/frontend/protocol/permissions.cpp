#include "apps/kv/frontend/protocol/permissions.hpp"

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/commands/routing.hpp"

namespace kv {

namespace {

using understudy::user_role;

constexpr char key_permission_error[] =
    "NOPERM this user has no permissions to access one of the keys used as arguments";

/// Returns true for CLIENT LIST, which accesses no keys, but reveals other users' connections.
bool lists_clients(const command& spec, std::span<const std::string_view> arguments) {
  return spec.name == "client" && equals_ignoring_case(arguments[1], "LIST");
}

user_role role_needed_for(const command& spec, std::span<const std::string_view> arguments) {
  if (is_operator_command(spec, arguments)) return user_role::operate;
  if (spec.has(command::write)) return user_role::write;
  const bool reads = spec.first_key != 0 || spec.run != nullptr || lists_clients(spec, arguments);
  return reads ? user_role::read : user_role::monitor;
}

}  // namespace

bool is_operator_command(const command& spec, std::span<const std::string_view> arguments) {
  return spec.name == "acl" && (equals_ignoring_case(arguments[1], "LIST") ||
                                equals_ignoring_case(arguments[1], "USERS"));
}

understudy::status check_permission(const understudy::user& rights, const command& spec,
                                    std::span<const std::string_view> arguments) {
  if (spec.has(command::before_login)) return understudy::done{};
  const auto needed = role_needed_for(spec, arguments);
  if (rights.allows(needed)) return understudy::done{};
  const auto refusal = [&](std::string_view right) {
    return understudy::failure{understudy::errc::not_permitted,
                               "NOPERM this user has no permissions to run the '" +
                                   std::string{spec.name} + "' command, which needs " +
                                   std::string{right}};
  };
  if (rights.role < needed) return refusal(std::string{"the role "} + name_of(needed));
  if (spec.first_key != 0) {
    if (rights.allows(needed, key_set_of(arguments))) return understudy::done{};
    return understudy::failure{understudy::errc::not_permitted, key_permission_error};
  }
  if (spec.run != nullptr || lists_clients(spec, arguments)) return refusal("access to all keys");
  return understudy::done{};
}

understudy::status check_permission(const understudy::user& rights, const transaction& queued) {
  if (rights.allows(user_role::write)) return understudy::done{};
  for (const auto& [key, revision] : queued.watched())
    if (!rights.allows(user_role::read, key))
      return understudy::failure{understudy::errc::not_permitted, key_permission_error};
  understudy::status allowed = understudy::done{};
  queued.for_each_command([&](std::span<const std::string_view> arguments) {
    if (allowed) allowed = check_permission(rights, *find_command(arguments[0]), arguments);
  });
  return allowed;
}

}  // namespace kv
