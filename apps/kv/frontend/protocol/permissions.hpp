#pragma once
/// Decides whether a user may execute a Redis command or a transaction. The functions are pure.

#include "apps/kv/commands/commands.hpp"
#include "apps/kv/commands/transaction.hpp"
#include "runtime/core/users/user_table.hpp"

#include <span>
#include <string>
#include <string_view>

namespace kv {

/// Returns true for the commands that a client may send before logging in.
bool needs_no_login(const command& spec);

/// Returns the error reply if `rights` does not cover the command, otherwise an empty string.
/// `arguments` includes the command's name, and must have a valid count.
std::string permission_error(const understudy::user& rights, const command& spec,
                             std::span<const std::string_view> arguments);
/// Returns the error reply for the first command or watched key of `queued` that `rights` does not
/// cover, otherwise an empty string.
std::string permission_error(const understudy::user& rights, const transaction& queued);

/// Returns true if the command needs the role `operate`, and is therefore an audit event.
bool is_operator_command(const command& spec, std::span<const std::string_view> arguments);

}  // namespace kv
